import { expect, it, onTestFinished, vi } from 'vitest';
import type { CeremonyContext } from '../../../src/ceremony/engine/ceremony-kind.ts';
import { ActiveNodeSession, requireActivePeer } from '../../../src/ceremony-protocol/cluster/active-node.ts';
import { codeOf } from '../../support/errors.ts';

/** A peer that has been leading for so many ms when it is first asked, and is elected anew after some looks. */
function leading(age: number, elections: { readonly after: number } = { after: Infinity }) {
  const first = new Date(Date.now() - age).toISOString();
  const seen = { looks: 0 };
  const peer = {
    name: 'peer-1',
    sealStatus: () => Promise.resolve({ initialised: true, sealed: false }),
    health: () => Promise.resolve({}),
    leader() {
      seen.looks += 1;
      const activeTime = seen.looks > elections.after ? new Date().toISOString() : first;
      return Promise.resolve({ haEnabled: true, isSelf: true, activeTime });
    },
  };
  const login = () => Promise.resolve({ session: { peer } });
  const said: string[] = [];
  const people = { say: (line: string) => said.push(line) };
  const run = {
    cluster: { peers: [peer] },
    login,
    people,
    signal: new AbortController().signal,
  } as unknown as CeremonyContext;
  return { run, seen, said };
}

it('waits for a leader to have led for some seconds', async () => {
  const { run, seen, said } = leading(4400);
  const leadership = await ActiveNodeSession.find(run);
  const before = Date.now();
  await leadership.untilSteady(run);
  expect(Date.now() - before).toBeGreaterThan(300);
  expect(seen.looks).toBeGreaterThan(3);
  expect(said.join()).toContain('Waiting until it has been active');
});

it('goes on at once where it has led for long', async () => {
  const { run, seen } = leading(60_000);
  const leadership = await ActiveNodeSession.find(run);
  const looks = seen.looks;
  await leadership.untilSteady(run);
  expect(seen.looks).toBe(looks + 1);
});

it('ends when there is another election meanwhile', async () => {
  const { run } = leading(4000, { after: 3 });
  const leadership = await ActiveNodeSession.find(run);
  expect(await codeOf(leadership.untilSteady(run))).toBe('leader-changed');
});

it('advises unsealing when no peer becomes active', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => {
    vi.useRealTimers();
  });
  const sealStatus = () => {
    vi.setSystemTime(Date.now() + 15_000);
    return Promise.resolve({ initialised: true, sealed: true });
  };
  const run = {
    cluster: { peers: [{ name: 'peer-1', sealStatus, health: () => Promise.resolve({}) }] },
  } as unknown as CeremonyContext;
  await expect(requireActivePeer(run)).rejects.toMatchObject({
    code: 'not-ready',
    hint: expect.stringContaining('quorate unseal') as string,
  });
});
