import { sha256OfText } from '../../../src/wallet/shares/envelope.ts';
import {
  SHARE_STATUS_STATEMENT_FORMATS,
  type ShareStatusStatementType,
} from '../../../src/wallet/shares/share-version-state.ts';
import {
  serialiseNodeStatement,
  signNodeStatement,
} from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { signerFor } from './fast-crypto.ts';
import { HASH, type Platform, TIME } from './platform.ts';
import type { Random } from './random.ts';

/**
 * Signs a statement about any epoch near the committed one with a leaving node's key, and puts it first in that node's store.
 * @returns its description.
 */
export async function forgeStatement(platform: Platform, random: Random, node: string, key: string): Promise<string> {
  const { epochs, committed } = platform.view();
  const epoch = Math.max(1, committed + random.pick([-1, 0, 0, 0, 1, 1, 1, 2, 3]));
  const state = epochs.get(epoch);
  const subject = { wallet: platform.wallet.name, epoch };
  const commit = sha256OfText(state?.commit ?? '');
  const [vote] = [...(state?.votes.values() ?? [])].flatMap((texts) => [...texts]);
  const [model] = (state?.staged.size ? state : epochs.get(committed))?.staged.values() ?? [];
  const header = { ...model?.header, node, epoch, index: 99, ...(random.chance(0.3) && { from: 1 }) };
  const own = state?.staged.get(node);
  const disguised = own && {
    ...own,
    header: { ...own.header, ...random.pick([{ commitment: ['bb'] }, { index: 1 }]) },
  };
  const otherRecord = { ...subject, previous: committed, staged: [{ node, envelope: HASH }] };
  const choices: readonly (readonly [ShareStatusStatementType, object])[] = [
    ['commit', vote === undefined ? otherRecord : (JSON.parse(vote) as object)],
    ['commit', vote === undefined ? otherRecord : (JSON.parse(vote) as object)],
    ['commit', otherRecord],
    ...(model === undefined ? [] : [['staged', { header, envelope: HASH }] as const]),
    ...(disguised === undefined ? [] : [['staged', disguised] as const, ['staged', disguised] as const]),
    ['abandoned', subject],
    ['retired', subject],
    ['acknowledged', { ...subject, commit }],
    ['confirmed', { ...subject, commit, evidence: { type: 'verifier' } }],
    ['backed-up', { ...subject, commit, manifest: HASH, custodians: HASH, copies: [] }],
    ['readable', { ...subject, sequence: 1 + random.below(9), readable: random.chance(0.5) }],
    ['closed', { ...subject, commit, by: 'thief', reason: 'none', time: TIME }],
  ];
  const [kind, fields] = random.pick(choices);
  const format = SHARE_STATUS_STATEMENT_FORMATS[kind];
  const text = serialiseNodeStatement<typeof format.schema>(format, fields as never);
  const disk = platform.disk(node);
  disk.statements = [
    { kind, ...(await signNodeStatement(format.format, text, node, signerFor(key))) },
    ...disk.statements,
  ];
  if (kind === 'closed' && state?.members.includes(node) === true) platform.noteDecision(node, epoch);
  return `${kind} ${epoch}`;
}
