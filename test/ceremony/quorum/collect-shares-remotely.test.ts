import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { collectShares } from '../../../src/ceremony/quorum/collect-shares.ts';
import type {
  ShareCollectionResult,
  ShareCollectionOptions,
} from '../../../src/ceremony/quorum/share-collection-options.ts';
import type { ShareSubmissionResponse } from '../../../src/ceremony-protocol/operations/share-submission-types.ts';
import type { RecordLine } from '../../../src/record/events.ts';
import type { RemoteCustodians } from '../../../src/ceremony/remote/remote-custodians-interface.ts';
import { createCeremonySessionSigningKey } from '../../../src/ceremony-protocol/messages/session-signing-key.ts';
import type { CeremonyInvitation } from '../../../src/ceremony-protocol/messages/invitation.ts';
import {
  serialiseCustodianReceiptBody,
  renderCustodianReceipt,
  type VaultResponseToSubmittedShare,
} from '../../../src/ceremony-protocol/messages/custodian-receipt.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { codeOf } from '../../support/errors.ts';
import { aReceipt, KEY } from '../remote/samples.ts';
import { FakeOperation, fakeRun, type FakeRun } from './fakes.ts';

const HOLDERS = ['Alice Example', 'Bo Example', 'Cleo Example'];
const SIGNATURE = new TextEncoder().encode('-----BEGIN SSH SIGNATURE-----\nAAAA\n-----END SSH SIGNATURE-----\n');
const DIGEST = 'ab'.repeat(32);
const keyOf = (holder: string): string => KEY.slice(0, -1) + HOLDERS.indexOf(holder).toString();

const roster: Roster = {
  cluster: 'prod',
  generation: 1,
  threshold: 2,
  seal: 'shamir',
  shares: HOLDERS.map((holder, index) => ({
    holder,
    'x': `0${index + 1}`,
    'fingerprint': { salt: '00'.repeat(16), sha256: DIGEST },
    'ssh': keyOf(holder),
    'status': 'proved',
    'proved-at': '2026-01-01T00:00:00.000Z',
  })),
};

let folder: string;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-remote-'));
  await writeFile(join(folder, 'script.yaml'), 'ceremony: drill\n');
});
afterAll(() => rm(folder, { recursive: true }));

/** What a custodian does, by their place in the roster, or null when nobody will hand in another receipt. */
type Turn = number | null | (() => void);

interface Outcome extends FakeRun {
  readonly invitations: readonly CeremonyInvitation[];
  readonly collected: Promise<ShareCollectionResult>;
}

/** Custodians give their shares by themselves, one after the other, and hand in what they were told. */
function collect(
  operation: FakeOperation,
  turns: readonly Turn[],
  options: Partial<ShareCollectionOptions> = {},
): Outcome {
  const invitations: CeremonyInvitation[] = [];
  const queue = [...turns];
  const give = async (index: number): Promise<string> => {
    const invitation = invitations.at(-1);
    const { holder = '', x = '' } = roster.shares[index] ?? {};
    if (invitation === undefined) throw new Error('nobody was invited');
    const said = saidOf(await operation.give({ x } as never, invitation.task.nonce));
    const body = aReceipt(invitation, {
      ...{ custodian: holder, x, said: [said] },
      ...(said.answer === 'complete' ? { encoded: 'made' } : {}),
    });
    return renderCustodianReceipt({ bytes: serialiseCustodianReceiptBody(body), signature: SIGNATURE });
  };
  const remote: RemoteCustodians = {
    key: createCeremonySessionSigningKey(),
    report: () => Promise.resolve(),
    invite: (invitation) => Promise.resolve(void invitations.push(invitation)),
    next: async () => {
      const turn = queue.shift();
      if (typeof turn === 'number') return give(turn);
      turn?.();
      return turn === null || (turn === undefined && queue.length === 0 && turns.length > 0) ? null : undefined;
    },
    signer: ({ body }) => Promise.resolve(keyOf(body.custodian)),
  };
  const silent = (): Promise<never> => Promise.reject(new QuorateError('server-unreachable', 'no answer'));
  const fake = fakeRun([], {
    remote,
    folder,
    cluster: { name: 'prod', peers: [{ name: 'vault-1', sealStatus: silent }] } as never,
    events: [],
  });
  const events = fake.events as RecordLine[];
  events.push(
    { event: 'ceremony.opened', id: '2027-01-12-drill-19fe0c2d' } as unknown as RecordLine,
    { event: 'step.started', step: '1', id: 'drill', title: 'a test' } as unknown as RecordLine,
  );
  const run = Object.assign(fake.run, { events });
  const set = { name: 'the shares', roster };
  const task: ShareCollectionOptions['task'] = (nonce) => ({ give: 'nothing', nonce });
  return { ...fake, invitations, collected: collectShares(run, operation, set, { task, ...options }) };
}

function saidOf(answer: ShareSubmissionResponse): VaultResponseToSubmittedShare {
  const place = { peer: 'vault-1', request: 'PUT sys/fake/update' };
  if (answer.kind === 'counted') return { ...place, answer: 'counted', progress: answer.progress };
  if (answer.kind === 'complete' || answer.kind === 'wrong set' || answer.kind === 'again') {
    return { ...place, answer: answer.kind };
  }
  return { ...place, answer: 'unclear' };
}

describe('shares of remote custodians', () => {
  it('complete an operation, and a receipt brings what came of it', async () => {
    const outcome = collect(new FakeOperation({ vanishes: true }), [0, 2], { awaits: 'encoded' });
    expect(await outcome.collected).toEqual({
      kind: 'complete',
      made: { encoded: 'made', issued: undefined },
      givers: ['Alice Example', 'Cleo Example'],
    });
    expect(outcome.invitations).toHaveLength(1);
  });

  it('are not reported as accepted if they arrived after the threshold', async () => {
    const operation = new FakeOperation();
    // Bo's share reaches the threshold, but Cleo's receipt overtakes his.
    const turns = [
      0,
      () => void operation.take('02'),
      2,
      () => operation.faults.push({ kind: 'complete', made: {} }),
      1,
    ];
    expect(await collect(operation, turns).collected).toMatchObject({
      kind: 'complete',
      givers: ['Alice Example', 'Bo Example'],
    });
  });

  it('take effect only when a receipt says so', async () => {
    const last = { decides: true, sending: () => Promise.resolve() };
    const yes = collect(new FakeOperation({ vanishes: true }), [0, 1], { last });
    expect(await yes.collected).toMatchObject({ kind: 'complete' });
    const lost = new FakeOperation({ vanishes: true, faults: [undefined, 'reply lost'] });
    expect(await collect(lost, [0, 1], { last }).collected).toMatchObject({ kind: 'open' });
  });

  it('are all given again when the set was wrong, with another invitation', async () => {
    const wrong: ShareSubmissionResponse = { kind: 'wrong set' };
    const outcome = collect(new FakeOperation({ faults: [undefined, wrong] }), [0, 1, 0, 1]);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(outcome.invitations.map(({ round }) => round)).toEqual([0, 1]);
    const drill = collect(new FakeOperation({ faults: [undefined, wrong] }), [0, 1], { refusalIsAnswer: true });
    expect(await drill.collected).toEqual({ kind: 'wrong set' });
  });

  it('are given with another nonce when a receipt is here for one that never arrived', async () => {
    const operation = new FakeOperation({ knowsShares: false, faults: ['request lost'] });
    const outcome = collect(operation, [0, 0, 1]);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(outcome.invitations.map(({ task }) => task.nonce)).toEqual(['a-nonce-1', 'a-nonce-2']);
  });

  it('are requested in a new invitation before the old one expires, and earlier receipts still count', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    const wait = (): void => void vi.setSystemTime(Date.now() + 13 * 3_600_000);
    const { collected, invitations } = collect(new FakeOperation(), [0, wait, 1]);
    expect(await collected.finally(() => vi.useRealTimers())).toMatchObject({
      kind: 'complete',
      givers: HOLDERS.slice(0, 2),
    });
    const [first = 0, second] = invitations.map(({ expires = '' }) => Date.parse(expires));
    expect(second).toBe(first + 13 * 3_600_000);
  });

  it('stop when the leader changes, the operation is gone, or nobody hands in a receipt', async () => {
    const changing = new FakeOperation();
    expect(await codeOf(collect(changing, [0, () => (changing.leads = false)]).collected)).toBe('leader-changed');
    const gone = new FakeOperation();
    expect(await codeOf(collect(gone, [0, () => (gone.state = 'gone')]).collected)).toBe('leader-changed');
    expect(await codeOf(collect(new FakeOperation(), [0, null]).collected)).toBe('ceremony-interrupted');
  });
});
