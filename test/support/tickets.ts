import { chmod, cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { unwrapCustodianTokenFile } from '../../src/ceremony-protocol/tickets/unwrap-custodian-token.ts';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import type { Apart, Custodian, Invited } from './remote-custodians.ts';
import { callPeer, leaderIndex, type LiveCluster } from './cluster.ts';
import { lastRecord } from './desk.ts';
import { quorate } from './quorate.ts';

/** The administrator issues a ticket, and the custodian gets it. @returns its file, on the custodian's machine. */
export async function ticketFor(
  { desk }: Apart,
  person: Custodian,
  { cidr = '127.0.0.1/32', hasEarlier }: { readonly cidr?: string; readonly hasEarlier?: boolean } = {},
): Promise<string> {
  const { folder } = await lastRecord(desk);
  const name = `${person.name}-${Date.now()}.ticket`;
  const args = ['custodian', 'ticket', folder, '--holder', person.name, '--cidr', cidr, '--remote', 'handover'];
  const ended = await quorate([...args, '--output', name], { cwd: desk });
  expect(ended.status, ended.stderr).toBe(0);
  if (hasEarlier !== undefined) expect(ended.stderr.includes('earlier ticket'), ended.stderr).toBe(hasEarlier);
  const own = join(person.home, name);
  await cp(join(desk, name), own);
  await chmod(own, 0o600);
  return own;
}

/** What a server answers to Alice's ticket: method, path, status and body of each call. */
export async function expectAnswers(
  { cluster }: LiveCluster,
  ticket: string,
  { invitation }: Invited,
  calls: readonly (readonly [string, string, number, unknown?])[],
): Promise<void> {
  const leader = (await leaderIndex(cluster)) ?? 0;
  const { name = '', address = '' } = cluster.peers[leader] ?? {};
  const peer = connectPeer({ name, address, ca: cluster.caFile });
  const secret = await unwrapCustodianTokenFile(peer, ticket, { ceremony: invitation.ceremony, custodian: 'Alice' });
  peer.close();
  const token = secret.exposeText();
  for (const [method, path, expected, body] of calls) {
    const { status } = await callPeer(cluster, leader, method, path, { token, ...omitUndefined({ body }) });
    expect({ method, path, status }).toEqual({ method, path, status: expected });
  }
}
