import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { errorCode } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql' });

const left = (): Promise<number> => shared().left();

describe('a signal before the program runs', () => {
  it('has nothing asked for while it is not known where the database is', async () => {
    const { live, ci, start, folder } = shared();
    const wire = await startCuttingProxy(live.cluster);
    // Where the database is: asked for before a credential is, and never answered.
    const frozen = wire.cut({ method: 'GET', path: 'database/config/app', fault: { kind: 'freeze' } });
    const running = start(['db', 'exec', 'read', '--', 'touch', 'ran'], { ...ci, BAO_ADDR: wire.address });
    await frozen;
    running.child.kill('SIGTERM');
    const ended = await running.ended;
    expect([errorCode(ended), ended.status], ended.stderr).toEqual(['cancelled', 130]);
    expect(existsSync(join(folder, 'ran'))).toBe(false);
    expect(await left()).toBe(0);
  });
});

describe('a program that cannot be started', () => {
  it('leaves no token behind, and so no login, where the revocation is not allowed', async () => {
    const { live, run, withPolicies } = shared();
    const rules = [
      'path "database/creds/read" { capabilities = ["read"] }',
      'path "auth/token/create" { capabilities = ["update"] }',
      'path "auth/token/lookup-self" { capabilities = ["read"] }',
      'path "auth/token/revoke-self" { capabilities = ["update"] }',
    ];
    const policy = { token: live.rootToken, body: { policy: rules.join('\n') } };
    expect((await callPeer(live.cluster, 0, 'PUT', 'sys/policies/acl/bare', policy)).status).toBe(204);
    const words = ['db', 'exec', 'read', '--fd', '3', '--token-ttl', '30m', '--revoke-timeout', '1s'];
    const ended = await run([...words, '--', 'no-such-program'], await withPolicies('bare'));
    expect(errorCode(ended), ended.stderr).toBe('lease-unrevoked');
    await waitUntil('the login went with its token', async () => (await left()) === 0);
  });
});
