import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CeremonyEnvironment } from '../../src/ceremony/engine/engine.ts';
import { QuorateError } from '../../src/core/errors.ts';
import type { Peer, PeerSession } from '../../src/vault/cluster/peer.ts';

/** One sitting of quorate that ends at a given line of its record, as a SIGKILL would end it. */
export interface Sitting {
  readonly dead: boolean;
  /** Lets it write so many more lines. */
  dieIn(lines: number): void;
  /** For the recorder: asked for each line before it is written. */
  readonly now: () => Date;
  readonly peers: readonly Peer[];
  readonly login: CeremonyEnvironment['login'];
}

/**
 * Dies before line `lines` (from 0) of this sitting is written: from then on nothing is written and nothing reaches a
 * server, so that no `finally` can tidy up.
 */
export function mortalSitting(peers: readonly Peer[], login: CeremonyEnvironment['login'], lines: number): Sitting {
  let left = lines;
  let dead = false;
  const alive = (): void => {
    if (dead) throw new QuorateError('cancelled', 'this sitting is dead');
  };
  const guard = <T extends object>(target: T): T =>
    new Proxy(target, {
      get(object, key) {
        const value: unknown = Reflect.get(object, key, object);
        if (typeof value !== 'function') return value;
        return (...args: unknown[]): unknown => {
          if (key !== 'close') alive();
          const result: unknown = Reflect.apply(value, object, args);
          return key === 'session' ? guard(result as PeerSession) : result;
        };
      },
    });
  const guarded = peers.map((peer) => guard(peer));
  return {
    get dead() {
      return dead;
    },
    dieIn(more) {
      left = more;
    },
    now() {
      if (left === 0) dead = true;
      alive();
      left -= 1;
      return new Date();
    },
    peers: guarded,
    async login(peer) {
      alive();
      return guard<PeerSession>(await login(peer));
    },
  };
}

/** For the recorder of a sitting that is to die right before line `line` (from 1) of the record in `folder`. */
export function dyingBefore(sitting: Sitting, line: number, folder: () => string | undefined): () => Date {
  return () => {
    const record = folder();
    const written =
      record === undefined ? 0 : readFileSync(join(record, 'record.jsonl'), 'utf8').split('\n').length - 1;
    if (written + 1 === line) sitting.dieIn(0);
    return sitting.now();
  };
}

/** For sittings that log in by themselves. */
export const noLogin = (): Promise<never> =>
  Promise.reject(new QuorateError('token-missing', 'this test has no login'));
