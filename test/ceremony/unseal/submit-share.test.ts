import { describe, expect, it } from 'vitest';
import { parseShare } from '../../../src/ceremony-protocol/shares/share.ts';
import { submitShareToPeer } from '../../../src/ceremony/unseal/submit-share.ts';
import { createPeerUnsealState, type PeerUnsealState } from '../../../src/ceremony/unseal/peer-unseal-state.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { Peer, SealStatus } from '../../../src/vault/cluster/peer.ts';
import { fakeRun, type FakeRun } from '../quorum/fakes.ts';

type Fault = 'request lost' | 'reply lost' | 'not loaded' | 'dead';

/** A sealed peer that wants two shares; those whose x is above 7f are wrong. */
class FakePeer {
  seal = { sealed: true, initialised: true, shares: 3, threshold: 2, progress: 0, nonce: '' } as SealStatus;
  sent = 0;
  joins = false;
  fault: Fault | undefined;
  readonly #given = new Set<string>();
  readonly peer = {
    name: 'vault-1',
    unsealPath: 'sys/unseal',
    sealStatus: () => (this.fault === 'dead' ? this.#lose() : Promise.resolve(this.seal)),
    unseal: (text: Secret) => {
      this.sent += 1;
      const { fault } = this;
      if (fault === 'dead') return this.#lose();
      this.fault = undefined;
      if (fault === 'request lost') return this.#lose();
      const isWrong = this.#take(text.exposeText().slice(-2));
      if (fault === 'reply lost') return this.#lose();
      if (fault === 'not loaded') return Promise.reject(new QuorateError('server-error', 'it cannot load its data'));
      if (isWrong) return Promise.reject(new QuorateError('shares-wrong', 'no'));
      return Promise.resolve(this.seal);
    },
  } as unknown as Peer;

  reset(nonce: string): void {
    this.#given.clear();
    this.seal = { ...this.seal, progress: 0, nonce };
  }

  #lose(): Promise<never> {
    return Promise.reject(new QuorateError('server-timeout', 'vault-1 does not answer'));
  }

  #take(x: string): boolean {
    this.#given.add(x);
    const { threshold, nonce } = this.seal;
    this.seal = { ...this.seal, progress: this.#given.size, nonce: nonce === '' ? 'one' : nonce };
    if (this.#given.size < threshold) return false;
    const isWrong = [...this.#given].some((one) => one > '7f');
    this.reset('');
    if (!isWrong && !this.joins) this.seal = { ...this.seal, sealed: false };
    return isWrong;
  }
}

interface Unseal extends FakeRun {
  readonly server: FakePeer;
  readonly target: PeerUnsealState;
  give(x: string): Promise<boolean>;
}

function unseal(): Unseal {
  const server = new FakePeer();
  const target = createPeerUnsealState(server.peer, server.seal, {});
  const fake = fakeRun([]);
  const give = (x: string): Promise<boolean> => {
    const share = parseShare(Secret.fromText(`${'ab'.repeat(32)}${x}`));
    return submitShareToPeer(fake.run, target, { share, admission: { generation: 0 } });
  };
  return { ...fake, server, target, give };
}

const names = ({ events }: FakeRun): readonly string[] => events.map(({ event }) => event);

describe('a share for one sealed peer', () => {
  it('is counted once, and the last one opens it', async () => {
    const one = unseal();
    await one.give('01');
    await one.give('01');
    expect([one.target.state, one.server.sent]).toEqual(['sealed', 1]);
    await one.give('02');
    expect([one.target.state, one.server.sent]).toEqual(['unsealed', 2]);
    expect(one.events).toMatchObject([
      { x: '01', nonce: 'one' },
      { x: '02', nonce: 'one' },
    ]);
  });

  it.each([
    ['reply lost', 2],
    ['request lost', 4],
  ] as const)('with its %s opens it all the same', async (fault, sent) => {
    const one = unseal();
    for (const x of ['01', '02']) {
      one.server.fault = fault;
      await one.give(x);
    }
    expect([one.target.state, one.server.sent]).toEqual(['unsealed', sent]);
    expect(names(one).filter((name) => name === 'share.accepted')).toHaveLength(2);
  });

  it('that is the last of a follower has it join', async () => {
    for (const [fault, answered] of [
      [undefined, true],
      ['reply lost', false],
    ] as const) {
      const one = unseal();
      one.server.joins = true;
      await one.give('01');
      one.server.fault = fault;
      await one.give('02');
      expect(one.target).toMatchObject({ state: 'opening', answered });
    }
  });

  it('that is right, and opens nothing, is not blamed', async () => {
    const one = unseal();
    one.server.joins = true;
    await one.give('01');
    one.server.fault = 'not loaded';
    await one.give('02');
    expect(one.target.state).toBe('opening');
    expect(one.said.join()).toContain('vault-1: it cannot load its data');
  });

  it('that is the last of a wrong set has all given again', async () => {
    const one = unseal();
    expect(await one.give('01')).toBe(false);
    expect(await one.give('81')).toBe(true);
    expect([one.target.state, one.target.counted.size]).toEqual(['sealed', 0]);
    await one.give('01');
    expect(one.target.unseal.seal.progress).toBe(1);
  });

  it('is counted from zero where somebody has reset the attempt', async () => {
    const one = unseal();
    await one.give('01');
    one.server.reset('two');
    await one.give('02');
    expect([...one.target.counted.keys()]).toEqual(['02']);
    expect(names(one)).toEqual(['share.accepted', 'share.accepted', 'exception']);
  });

  it('does not stop the others when the peer does not answer any more', async () => {
    const one = unseal();
    one.server.fault = 'dead';
    expect(await one.give('01')).toBe(false);
    expect(one.target).toMatchObject({ state: 'away', why: 'vault-1 does not answer' });
    expect(one.said.join()).toContain('Continuing with the other peers');
  });
});
