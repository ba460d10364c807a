import { omitUndefined } from '../../../core/omit-undefined.ts';
import { QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import type { SubmittedShare } from '../../shares/share-prompt.ts';
import { promptUntilManualStepVerified } from '../../cluster/manual-restart.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { getCurrentShareSet } from '../../quorum/share-set.ts';
import { prefixWithPeerName } from '../../unseal/peer-unseal-state.ts';
import { unsealPeers } from '../../unseal/unseal-peers.ts';
import {
  describeMigrationStatus,
  isPeerOnNewSeal,
  type SealMigrationStatus,
  fetchMigrationStatus,
  MIGRATION_STAGE_CHECK,
} from './migration-status.ts';
import { type MigrateSealScript, SHAMIR_SEAL_TYPE, getUnsealOrRecoveryShareType } from './script.ts';
import { pollUntil } from '../../../core/retry.ts';

/** `before`: the cluster's keys are under the old seal. `after`: they are under the new one. */
type Phase = 'before' | 'after';

/** A peer wants the shares right after it was restarted, several times an hour, and for another call than unseal is. */
export const REMOTE_MIGRATION_UNSUPPORTED =
  'a seal cannot be migrated with remote custodians: each peer needs their shares right after its restart';

const MAX_ROUNDS = 6;
const AUTO_UNSEAL_TIMEOUT_MS = 60_000;
const STABLE_STATUS_TIMEOUT_MS = 20_000;
const POLL_INTERVAL_MS = 500;

interface MigratePeerOptions {
  readonly script: MigrateSealScript;
  readonly phase: Phase;
  /** Shares given so far; they serve every peer, and whoever made the list wipes them. */
  readonly kept: SubmittedShare[];
}

/**
 * Takes one peer to the new seal: people change its configuration and restart it, it says so, and it is opened: by
 * shares with `migrate`, by shares alone, or by the seal itself, as it says that it needs. Begins wherever the peer is.
 * @returns whether it opened with the new stanza alone, as it will from now on.
 * @throws QuorateError `not-ready`, and what the asking for shares throws.
 */
export async function migratePeerSeal(run: CeremonyContext, peer: Peer, options: MigratePeerOptions): Promise<boolean> {
  const { script, phase } = options;
  let migrated = phase === 'before';
  /** By shares, with the migration pending, here and now: nobody has changed its configuration since. */
  let opened = false;
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const look = await fetchMigrationStatus(run, peer);
    const isOpen = look.kind === 'open' && look.type === script.to;
    if (isPeerOnNewSeal(run, peer, look, script) || (isOpen && (opened || phase === 'after'))) {
      await recordMigrationStage(run, peer, look, { state: 'open', to: script.to });
      return !migrated;
    }
    if (look.kind !== 'sealed' || !isReady(look, options)) {
      await instruct(run, peer, options);
      continue;
    }
    const expected = phase === 'before' ? { migration: true } : {};
    await recordMigrationStage(run, peer, look, { state: 'sealed', to: script.to, ...expected });
    if (look.seal.migration) migrated = true;
    await openSealed(run, peer, look, options);
    opened = look.seal.migration;
  }
  throw new QuorateError(
    'not-ready',
    `${peer.name}: ${describeMigrationStatus(await fetchMigrationStatus(run, peer))}`,
    {
      hint: `Check the log of ${peer.name}. Do not change the other peers, and resume the ceremony.`,
    },
  );
}

/**
 * Whether the peer has been started with what its configuration is to have, as far as it says so: where both seals are of
 * one type, only that a migration is pending tells.
 */
function isReady(look: SealMigrationStatus, { script: { from, to }, phase }: MigratePeerOptions): boolean {
  if ((look.kind !== 'sealed' && look.kind !== 'open') || look.type !== to) return false;
  return from !== to || phase === 'after' || (look.kind === 'sealed' && look.seal.migration);
}

async function instruct(run: CeremonyContext, peer: Peer, options: MigratePeerOptions): Promise<void> {
  const { script, phase } = options;
  for (const line of formatSealStanzas(script, phase)) run.people.say(line, { asIs: true });
  await promptUntilManualStepVerified(run, {
    say: formatSealChangeInstruction(script, phase, peer.name),
    task: { action: 'change-seal', peer: peer.name, seals: phase === 'before' ? 'both' : 'new' },
    why: async () => {
      const look = await fetchMigrationStatus(run, peer);
      return isReady(look, options) ? undefined : prefixWithPeerName(peer.name, describeMigrationStatus(look));
    },
  });
}

/** What people are told to do to one server. */
export function formatSealChangeInstruction({ from, to }: MigrateSealScript, phase: Phase, peer: string): string {
  const then = `Then restart the server of ${peer}, and no other.`;
  const [which, other] = from === to ? ['new ', 'old '] : ['', ''];
  const fresh = `the ${which}${to} stanza`;
  const old = `the ${other}${from} stanza with disabled = "true"`;
  if (phase === 'before') {
    const both = from === SHAMIR_SEAL_TYPE ? fresh : to === SHAMIR_SEAL_TYPE ? old : `${fresh}, and ${old}`;
    return `Put ${both} in the server configuration of ${peer}. ${then}`;
  }
  const only =
    to === SHAMIR_SEAL_TYPE
      ? `Remove every seal stanza from the server configuration of ${peer}.`
      : `Keep only ${fresh} in the server configuration of ${peer}.`;
  const behind =
    from === to
      ? ` If it does not auto-unseal because it missed the migration, also add ${old}.`
      : ` If it fails to start ("no disabled seal in configuration"), also add ${old}.`;
  return `${only} ${then}${from === SHAMIR_SEAL_TYPE ? '' : behind}`;
}

/** The stanzas, as they belong into the file. */
export function formatSealStanzas({ from, to, ...script }: MigrateSealScript, phase: Phase): readonly string[] {
  const old = script['old-stanza'];
  // Both seals of one type have one plugin, and a server takes its stanza once (OpenBao 2.7.2).
  const isShared = from === to && /^[ \t]*plugin\b/m.test(script.stanza ?? '');
  const rest = isShared ? old?.replace(/^[^]*?(?=^[ \t]*seal\b)/m, '') : old;
  const lines = (type: string, text: string | undefined, extra: readonly string[]): string[] => {
    const known = text?.trimEnd().split('\n') ?? [`seal "${type}" {`, '  # existing settings', '}'];
    const end = known.findLastIndex((one) => one.trim() === '}');
    return [...known.slice(0, end), ...extra, ...known.slice(end)].map((one) => `    ${one}`);
  };
  return [
    '',
    ...(to === SHAMIR_SEAL_TYPE ? [] : lines(to, script.stanza, [])),
    ...(from === SHAMIR_SEAL_TYPE || phase === 'after' ? [] : lines(from, rest, ['  disabled = "true"'])),
  ];
}

async function openSealed(
  run: CeremonyContext,
  peer: Peer,
  look: Extract<SealMigrationStatus, { kind: 'sealed' }>,
  { script, kept }: MigratePeerOptions,
): Promise<void> {
  const { seal } = look;
  if (!seal.migration && script.to !== SHAMIR_SEAL_TYPE) {
    await waitForPeerAutoUnseal(run, peer, script.to);
    return;
  }
  if (run.remote !== undefined)
    throw new QuorateError('usage', REMOTE_MIGRATION_UNSUPPORTED, { hint: 'Resume the ceremony without --remote.' });
  const name = `the ${getUnsealOrRecoveryShareType(seal.migration ? script.from : script.to)} shares`;
  const left = await unsealPeers(run, [{ peer, seal }], {
    set: getCurrentShareSet(run, name),
    migrate: seal.migration,
    kept,
  });
  // What the peer itself says counts: between two seals it answers in its own way.
  const after = await waitForStableStatus(run, peer);
  if (after.kind === 'open') return;
  const [still] = left;
  throw new QuorateError('not-ready', prefixWithPeerName(peer.name, still?.why ?? describeMigrationStatus(after)), {
    hint: 'Resume the ceremony when enough custodians are available.',
  });
}

/** Between two seals a busy server that was just opened may answer one request, and not yet the next. */
function waitForStableStatus(run: CeremonyContext, peer: Peer): Promise<SealMigrationStatus> {
  const polling = { timeoutMs: STABLE_STATUS_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  return pollUntil(
    () => fetchMigrationStatus(run, peer),
    ({ kind }) => kind !== 'away' && kind !== 'failed',
    polling,
  );
}

/** A seal opens its server by itself, once it has been restarted. @throws QuorateError `not-ready`. */
export async function waitForPeerAutoUnseal(run: CeremonyContext, peer: Peer, to: string): Promise<void> {
  const isReady = (look: SealMigrationStatus): boolean => look.kind === 'open' && look.type === to;
  const polling = { timeoutMs: AUTO_UNSEAL_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  const look = await pollUntil(() => fetchMigrationStatus(run, peer), isReady, polling);
  if (isReady(look)) return;
  throw new QuorateError('not-ready', `${peer.name} did not auto-unseal: ${describeMigrationStatus(look)}`, {
    hint: "Check the peer's log, that the seal is reachable, and that its stanza is the only one. Restart the peer, and resume the ceremony.",
  });
}

/** What a peer should say at a stage, and what it says. */
export async function recordMigrationStage(
  run: CeremonyContext,
  peer: Peer,
  look: SealMigrationStatus,
  expected: { readonly state: 'sealed' | 'open'; readonly to: string; readonly migration?: boolean },
): Promise<void> {
  const type = look.kind === 'sealed' || look.kind === 'open' ? look.type : 'unknown';
  const pending = look.kind === 'sealed' ? look.seal.migration : look.kind === 'open' ? look.pending : undefined;
  await run.record({
    event: 'check',
    code: MIGRATION_STAGE_CHECK,
    ok: type === expected.to && look.kind === expected.state,
    finding: prefixWithPeerName(peer.name, describeMigrationStatus(look)).slice(0, 390),
    facts: {
      'peer': peer.name,
      'expected state': expected.state,
      'expected seal': expected.to,
      ...omitUndefined({ 'expected migration': expected.migration }),
      'actual state': look.kind,
      'actual seal': type,
      ...omitUndefined({ 'actual migration': pending }),
    },
  });
  run.people.say(`  ${prefixWithPeerName(peer.name, describeMigrationStatus(look))}`);
}
