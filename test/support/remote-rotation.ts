import type { LiveCluster } from './cluster.ts';
import {
  type Apart,
  type Custodian,
  type Invited,
  type OnWire,
  reroute,
  startToJoin,
  tryToJoin,
} from './remote-custodians.ts';
import { type Fault, startCuttingProxy } from './cutting-proxy.ts';
import type { Ended } from './quorate.ts';
import type { TestTerminal } from './terminal.ts';
import { asks } from './typing.ts';

/** What rotations with custodians apart share, whichever server they are on. */

/** The script of one that gives everybody a new share. */
export function rotationTo(crew: Apart['crew']): Readonly<Record<string, unknown>> {
  return {
    ceremony: 'rotate-root-key',
    shares: crew.length,
    threshold: 2,
    custodians: crew.map(({ name, pgpFile, fingerprint, sshFingerprint }) => ({
      name,
      pgp: { file: pgpFile, fingerprint },
      ssh: { fingerprint: sshFingerprint },
    })),
  };
}

/** The custodian gives, and their machine is killed while it waits for the answer of the server, which has acted. */
export async function killBetween(
  place: OnWire,
  person: Custodian,
  to: Invited,
  path: RegExp,
  ...args: readonly string[]
): Promise<void> {
  await overBadWire(place, person, path, { kind: 'freeze' }, async (struck) => {
    const { child, ended } = startToJoin(person, to, ...args);
    await Promise.race([struck, ended.then(({ stderr }) => Promise.reject(new Error(stderr)))]);
    child.kill('SIGKILL');
    await ended;
  });
}

/** The custodian gives, and the connection breaks before the server sees the share. */
export async function loseShare(
  place: OnWire,
  person: Custodian,
  to: Invited,
  path: RegExp,
  ...args: readonly string[]
): Promise<Ended> {
  return overBadWire(place, person, path, { kind: 'before-request' }, () => tryToJoin(person, to, ...args));
}

async function overBadWire<T>(
  place: OnWire,
  person: Custodian,
  path: RegExp,
  fault: Fault,
  work: (struck: Promise<void>) => Promise<T>,
): Promise<T> {
  const { cluster } = place.live;
  const proxies = await Promise.all(cluster.peers.map((_, index) => startCuttingProxy(cluster, index)));
  await reroute(
    place,
    person,
    proxies.map(({ address }) => address),
  );
  const cut = proxies.flatMap((one) => ['PUT', 'POST'].map((method) => one.cut({ method, path, fault })));
  const result = await work(Promise.race(cut));
  await reroute(place, person);
  await Promise.all(proxies.map((one) => one.close()));
  return result;
}

/** Restarts the peer that the administrator is told to restart, and says that it is done. */
export async function restartAsAsked(desk: TestTerminal, { cluster }: LiveCluster): Promise<void> {
  const screen = await desk.waitFor(/Restart the server of (\S+),/);
  const name = /Restart the server of (\S+),/.exec(screen)?.[1];
  await desk.waitFor(asks('Press enter when it is done'));
  await cluster.restart(cluster.peers.findIndex((peer) => peer.name === name));
  desk.press('enter');
}
