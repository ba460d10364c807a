import { beforeEach, expect, it } from 'vitest';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { rosterOf } from '../../support/quorum-ceremony.ts';
import { paperCrew, type PaperCustodian } from '../../support/quorum-people.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { planOf } from '../../support/root-token.ts';
import { prepareRotation, rotationScript } from '../../support/rotation.ts';

/* A share that goes through a load balancer may begin an operation of its own on a standby, and is spent there. */

let servers: QuorumServers;
let crew: readonly PaperCustodian[];

beforeEach(async () => {
  servers = new QuorumServers({ peers: 3 });
  crew = await paperCrew(await temporaryFolder(), 'Dora', 'Eve', 'Fay');
});

/** Goes to whoever leads, as one that asks sys/health does. */
const toLeader = (index: number): Peer => servers.peer(index, () => servers.servers.indexOf(servers.leader));

/** At first to the first. */
function toEachInTurn(): Peer {
  let last = -1;
  return servers.peer(0, () => (last += 1) % servers.servers.length);
}

const rotation = () => rotationScript(crew, 2);
const token = () => ({ ...planOf(), ceremony: 'root-token' });

it.each([
  ['rotate-root-key', 'knows the leader, as the only address', rotation, () => [toLeader(0)]],
  ['rotate-root-key', 'knows the leader, in the place of a peer', rotation, () => servers.peers.with(1, toLeader(1))],
  ['rotate-root-key', 'goes round, as the only address', rotation, () => [toEachInTurn()]],
  ['rotate-root-key', 'goes round, in the place of a peer', rotation, () => servers.peers.with(0, toEachInTurn())],
  // Where the only address is always the leader's it gets all shares, and a new leader is seen before each.
  ['root-token', 'knows the leader, in the place of a peer', token, () => servers.peers.with(1, toLeader(1))],
  ['root-token', 'goes round, as the only address', token, () => [toEachInTurn()]],
  ['root-token', 'goes round, in the place of a peer', token, () => servers.peers.with(0, toEachInTurn())],
])('%s by a load balancer that %s asks for no share', async (_kind, _what, script, peers) => {
  let asked = 0;
  const ceremony = await prepareRotation({
    ...{ live: servers, roster: rosterOf(servers), script: script(), peers: peers() },
    onShare: () => {
      asked += 1;
      return Promise.resolve(undefined);
    },
  });
  expect(await codeOf(ceremony.start())).toBe('preflight-failed');
  expect(asked).toBe(0);
  expect(servers.servers.flatMap((one) => one.rotation ?? one.generation ?? [])).toEqual([]);
});
