import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { requestPeerRestart } from '../../../src/ceremony/cluster/manual-restart.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { filterRecordLines } from '../../../src/record/events.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { fakeRun } from '../quorum/fakes.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'] }));
afterEach(() => void vi.useRealTimers());

type Answer = 'open' | 'sealed' | 'upgraded' | 'late' | 'refused';
const REQUEST_DURATION_MS = 4000;

/** Restarts a peer that gives `before` first, then `answers` in turn. It repeats the last answer. */
async function restart(recoverySeal: boolean, answers: readonly Answer[], before: Answer = 'open') {
  const queue = [before, ...answers];
  const sealStatus = (): Promise<object> => {
    const answer = queue.length > 1 ? queue.shift() : queue[0];
    vi.setSystemTime(Date.now() + REQUEST_DURATION_MS);
    if (answer === 'late') return Promise.reject(new QuorateError('server-timeout', 'no response'));
    if (answer === 'refused') return Promise.reject(new QuorateError('server-unreachable', 'refused'));
    return Promise.resolve({ sealed: answer === 'sealed', recoverySeal, version: answer === 'upgraded' ? '2' : '1' });
  };
  const { run, events } = fakeRun([]);
  Object.assign(run.people, { act: vi.fn(), progress: (_: string, work: () => unknown) => work() });
  const peer = { name: 'n2', address: 'https://n2', sealStatus } as unknown as Peer;
  await requestPeerRestart(run, peer, 'Restart n2.', { command: './restart', timeoutSeconds: 60 });
  const notes = filterRecordLines(events, 'note').map(({ text }) => text);
  return { last: queue[0], isProved: !notes.some((text) => text.startsWith('Not proved')) };
}

it.each<[string, boolean, Answer[], Answer?]>([
  ['a late answer', false, ['late', 'late', 'open']],
  ['a late answer of an auto-unseal peer', true, ['late', 'late', 'open']],
  ['one broken connection of an auto-unseal peer', true, ['refused', 'open']],
  ['an outage after which a Shamir peer is unsealed', false, ['refused', 'refused', 'open']],
  ['a peer that was sealed already', false, ['sealed'], 'sealed'],
])('does not take %s for a restart', async (_, recoverySeal, answers, before = 'open') => {
  await expect(restart(recoverySeal, answers, before)).rejects.toMatchObject({
    code: 'not-ready',
    message: 'n2 was not restarted',
    hint: expect.stringContaining('--restart-command') as string,
  });
});

it('waits for the restart that follows a late answer, even if the peer then stays away for long', async () => {
  const answers: Answer[] = ['late', 'open', ...Array<Answer>(10).fill('late'), 'sealed'];
  expect(await restart(false, answers)).toEqual({ last: 'sealed', isProved: true });
});

it('takes a new version as proof', async () => {
  expect(await restart(true, ['late', 'upgraded'])).toEqual({ last: 'upgraded', isProved: true });
});

it('says that the outage of an auto-unseal peer does not prove a new process', async () => {
  expect(await restart(true, ['refused', 'refused', 'open'])).toMatchObject({ isProved: false });
});

it('gives up on a peer that stays silent', async () => {
  await expect(restart(true, ['late'])).rejects.toMatchObject({ message: 'n2 is unreachable 60 s after its restart' });
});
