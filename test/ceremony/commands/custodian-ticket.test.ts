import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { revokeManuallyIssuedCustodianTokens } from '../../../src/ceremony/commands/ceremony/revoke-custodian-tokens.ts';
import { command } from '../../../src/ceremony/commands/custodian-ticket.ts';
import type { RecordEvent } from '../../../src/record/events.ts';
import { RECORD_FILE } from '../../../src/record/folder.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { createVaultRequestHelpers } from '../../../src/vault/cluster/peer-session.ts';
import { codeOf } from '../../support/errors.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { opened, temporary, writeRecord } from '../../record/samples.ts';
import { capture } from './ceremony/context.ts';

const POLICY = `sys/policies/acl/quorate-ticket-${opened.id}`;

/** Sets up a ceremony with both kinds of ticket. Requests whose path matches `failing` get `status`. */
async function prepare(failing?: RegExp, status = 403) {
  const servers = new QuorumServers();
  servers.storage.write(POLICY, { policy: '' });
  const { token, accessor } = servers.storage.makeToken(['quorate-custodian'], 'auth/token/create/quorate-custodian');
  const check = (code: string, facts: Record<string, string>): RecordEvent => ({
    event: 'check',
    code,
    ok: true,
    finding: 'done',
    facts,
  });
  const folder = temporary();
  await writeRecord(join(folder, RECORD_FILE), [
    opened,
    check('ticket', { accessor }),
    check('invitation', { give: 'rotation' }),
  ]);
  const root = servers.peer(0).session(Secret.fromText(servers.rootToken));
  const request: PeerSession['request'] = async (method, path, ...rest) =>
    failing?.test(path) === true
      ? { ...(await root.request('GET', 'sys/health')), status, errors: ['1 error occurred'] }
      : root.request(method, path, ...rest);
  const session: PeerSession = {
    ...root,
    ...createVaultRequestHelpers(() => root.peer.name, request),
    inNamespace: () => session,
    close: () => undefined,
  };
  const cluster = { name: opened.cluster, peers: servers.peers };
  const { context, lines } = capture(folder);
  const output = { ...context.output, say: (line = '') => void lines.push(line) };
  const access = {
    cluster: () => Promise.resolve(cluster),
    login: () => Promise.resolve({ session }),
    config: () => Promise.resolve(undefined),
  };
  const environment = { cluster, signal: context.signal, login: () => Promise.resolve(session) };
  return {
    lines,
    end: () => command.run({ ...context, ...access } as never, { end: true }, [folder]),
    complete: () => revokeManuallyIssuedCustodianTokens({ cwd: folder, output }, environment, folder),
    hasPolicy: async () => (await root.read(POLICY)) !== null,
    hasAutomaticTicket: () => servers.storage.refusal(token, 'GET', 'auth/token/lookup-self', false) === undefined,
  };
}

describe('custodian ticket --end', () => {
  it('revokes manual and automatic tickets, and can be repeated', async () => {
    const { end, hasPolicy, hasAutomaticTicket } = await prepare();
    await end();
    expect([await hasPolicy(), hasAutomaticTicket()]).toEqual([false, false]);
    await expect(end()).resolves.toBeUndefined();
  });

  it.each([
    [403, 'denied'],
    [500, 'server-error'],
  ])('fails if reading the policy returns %i, and still revokes automatic tickets', async (status, code) => {
    const { end, lines, hasAutomaticTicket } = await prepare(/policies/, status);
    expect(await codeOf(end())).toBe(code);
    expect([lines, hasAutomaticTicket()]).toEqual([[], false]);
  });

  it('fails if an automatic ticket stays valid, and still deletes the policy', async () => {
    const { end, lines, hasPolicy } = await prepare(/accessor/);
    expect(await codeOf(end())).toBe('lease-unrevoked');
    expect([lines, await hasPolicy()]).toEqual([[], false]);
  });
});

describe('a completed ceremony', () => {
  it.each([403, 500])('reports that manual tickets may remain if reading their policy returns %i', async (status) => {
    const { complete, lines } = await prepare(/policies/, status);
    await complete();
    expect(lines.join(' ')).toContain('could not be revoked');
  });

  it('says nothing if there are no manual tickets', async () => {
    const { complete, lines } = await prepare(/policies/, 404);
    await complete();
    expect(lines).toEqual([]);
  });
});
