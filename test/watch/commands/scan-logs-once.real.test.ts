// Servers: openbao, vault, vault-1.21
import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { PASSWORD } from '../../support/password.ts';
import { errorCode, quorate } from '../../support/quorate.ts';
import { PATHS, SERVER } from '../../support/server.ts';
import { addUser, auditedServer, briefly, foundIn } from '../support.ts';
import { unwrapResponseData } from '../../../src/vault/responses/parse.ts';

describe(`quorate watch --once, with the log of ${SERVER}`, () => {
  describe('of a real server', () => {
    const prepared = auditedServer(['kv', 'mpc']);

    it('is silent about ordinary work', async () => {
      const { live, call, admin: token } = prepared();
      const work = async (): Promise<void> => {
        await call('POST', 'auth/userpass/login/ada', { body: { password: PASSWORD }, token: '' });
        await call('POST', 'kv/data/app', { body: { data: { a: 'b' } }, token });
        await call('GET', 'kv/data/app', { token });
        await call('GET', 'sys/policies/acl/ada', { token });
        await call('POST', 'auth/token/create', { body: { ttl: '1m' }, token });
      };
      expect(briefly(await foundIn(live, work))).toEqual([]);
    });

    it('finds a root token, by whom and from where', async () => {
      const { live, call } = prepared();
      const found = await foundIn(live, async () => {
        await call('GET', 'auth/token/lookup-self');
        await call('GET', 'kv/config');
      });
      expect(found).toMatchObject([{ rule: 'root-token', who: 'root', from: '127.0.0.1', count: 2 }]);
    });

    it('finds what changes who reaches what', async () => {
      const { live, call, admin: token } = prepared();
      const found = await foundIn(live, async () => {
        await call('PUT', 'sys/policies/acl/other', {
          body: { policy: 'path "kv/*" { capabilities = ["read"] }' },
          token,
        });
        await call('POST', 'sys/auth/approle', { body: { type: 'approle' }, token });
        await call('POST', 'auth/approle/role/ci', { body: { token_policies: 'other' }, token });
        await call('POST', 'auth/approle/role/ci/secret-id', { token });
        await call('POST', 'sys/mounts/more', { body: { type: 'kv' }, token });
        await call('PUT', 'sys/policies/acl/quorate-db-app', { body: { policy: '' }, token, status: 400 });
        await call('DELETE', 'sys/audit/none', { token });
      });
      expect(briefly(found)).toEqual([
        'configuration: policy changed: update sys/policies/acl/other',
        'configuration: login changed: update sys/auth/approle',
        'configuration: login changed: create auth/approle/role/ci',
        'configuration: mount changed: update sys/mounts/more',
        'configuration: audit changed: delete sys/audit/none',
      ]);
    });

    it('finds quorum operations', async () => {
      const { live, call, admin: token } = prepared();
      const path = `${PATHS.generateRoot}/attempt`;
      const found = await foundIn(live, async () => {
        await call('PUT', path, { body: {}, token });
        await call('DELETE', path, { token });
        await call('PUT', 'sys/rotate', { token });
        const started = await call('PUT', `${PATHS.rotateRoot}/init`, {
          body: { secret_shares: 3, secret_threshold: 2 },
          token,
        });
        await call('DELETE', `${PATHS.rotateRoot}/init`, {
          token,
          body: { nonce: at(unwrapResponseData(started), 'nonce') },
        });
      });
      expect(briefly(found)).toEqual([
        `quorum-operation: generation of a root token: delete ${path}`,
        'quorum-operation: rotation of the keyring: update sys/rotate',
        // Vault 1 writes no rekey into its audit log.
        ...(SERVER === 'vault-1.21'
          ? []
          : [`quorum-operation: rotation of the root key, or drill: delete ${PATHS.rotateRoot}/init`]),
      ]);
    });

    it('finds who passes the policies by, or tries to', async () => {
      const { live, call, admin: token } = prepared();
      const found = await foundIn(live, async () => {
        await call('GET', 'sys/raw/core/keyring', { token, status: 404 });
        await call('PUT', 'sys/leases/revoke-prefix/kv', { token });
      });
      expect(briefly(found)).toEqual([
        'privileged-path: raw storage: read sys/raw/core/keyring, which was refused',
        'privileged-path: credentials of many revoked at once: update sys/leases/revoke-prefix/kv',
      ]);
    });

    it('finds a key share that somebody else than its node asks for', async () => {
      const { live, call, admin } = prepared();
      const policy = 'path "mpc/data/treasury/envelopes" { capabilities = ["read"] }';
      const node = await addUser(live, 'quorate-shares-treasury-north', policy);
      const found = await foundIn(live, async () => {
        await call('GET', 'mpc/data/treasury/envelopes', { token: node, status: 404 });
        await call('GET', 'mpc/data/treasury/envelopes', { token: admin, status: 404 });
      });
      expect(found).toMatchObject([{ rule: 'foreign-share', who: 'userpass-ada' }]);
    });

    it('finds a seal, which has no response', async () => {
      const { live, call, admin: token } = prepared();
      const found = await foundIn(live, () => call('PUT', 'sys/seal', { token }));
      expect(briefly(found)).toEqual(['quorum-operation: seal: update sys/seal']);
    });
  });
});

describe('quorate watch --once', () => {
  const entry = (time: string, change: object = {}): string =>
    `${JSON.stringify({
      time,
      type: 'response',
      auth: { display_name: 'root', policies: ['root'], accessor: 'a' },
      request: { id: '1', operation: 'read', path: 'kv/a', remote_address: '10.0.0.1', ...change },
    })}\n`;

  const QUIET = entry('2026-12-24T08:00:00Z', { path: 'kv/data/payroll/a', mount_type: 'kv' }).replace(
    '["root"]',
    '[]',
  );

  it('reads rotated and compressed logs, from a time on', async () => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'audit.log'), entry('2026-12-24T08:00:00Z'));
    await writeFile(join(cwd, 'audit.log.1'), gzipSync(entry('2026-12-20T08:00:00Z')));
    const count = async (...args: readonly string[]): Promise<unknown> => {
      const { stdout } = await quorate(['watch', '--once', '--format', 'json', 'audit.log', 'audit.log.1', ...args], {
        cwd,
      });
      return at(JSON.parse(stdout), 'alerts');
    };
    expect(await count()).toHaveLength(2);
    expect(await count('--since', '2026-12-22')).toHaveLength(1);
    expect(await count('--since', '2026-12-25')).toHaveLength(0);
    const input = gzipSync(entry('2026-12-24T08:00:00Z'));
    expect((await quorate(['watch', '--once', '-'], { cwd, input })).status).toBe(5);
  });

  it('prints for people in 80 columns, and nothing that drives a terminal', async () => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'audit.log'), entry('2026-12-24T08:00:00Z', { path: 'kv/\u001b[2Jx' }));
    const { stdout } = await quorate(['watch', '--once', 'audit.log'], { cwd });
    expect(stdout).toMatchInlineSnapshot(`
      "CRITICAL  root-token: A root token has unlimited access and may never expire. It
                should not exist outside a ceremony.
                -> Find out who is using the token. If the use is unexplained, revoke
                   it by its accessor, and review all its requests.
      2026-12-24 08:00:00  a root token is in use, last for read kv/\\u001b[2Jx
                           root, from 10.0.0.1

      1 alert in 1 line of 1 log
      "
    `);
    expect(Math.max(...stdout.split('\n').map(({ length }) => length))).toBeLessThanOrEqual(80);
  });

  it('says that there was nothing to judge, and is not content with it', async () => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'audit.log'), '');
    const empty = await quorate(['watch', '--once', 'audit.log'], { cwd });
    expect([empty.status, empty.stderr]).toEqual([5, expect.stringContaining('nothing was evaluated')]);
    await writeFile(join(cwd, 'audit.log'), entry('2026-12-24T08:00:00Z'));
    const old = await quorate(['watch', '--once', '--since', '2026-12-25', 'audit.log'], { cwd });
    expect([old.status, old.stderr]).toEqual([5, expect.stringMatching(/no audit entry since\s+2026-12-25T00:00:00Z/)]);
  });

  it('judges without the records of ceremonies where it cannot read them, and says so', async () => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'audit.log'), entry('2026-12-24T08:00:00Z'));
    await writeFile(join(cwd, 'quorate.yaml'), 'clusters: { a: { peers: [{ name: b, address: "https://b" }] } }\n');
    await writeFile(join(cwd, 'records'), 'not a folder');
    const ended = await quorate(['watch', '--once', 'audit.log'], { cwd });
    expect([ended.status, ended.stderr]).toEqual([5, expect.stringMatching(/cannot read\s+\S+records:/)]);
  });

  it('refuses what is no log, and tells of damaged lines', async () => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'server.log'), '2026-12-24T08:00:00Z [INFO] core: vault is unsealed\n');
    expect(errorCode(await quorate(['watch', '--once', 'server.log'], { cwd }))).toBe('file-invalid');
    expect(errorCode(await quorate(['watch', '--once', 'none.log'], { cwd }))).toBe('file-missing');
    await writeFile(join(cwd, 'cut.gz'), gzipSync(QUIET.repeat(1000)).subarray(0, -9));
    expect(errorCode(await quorate(['watch', '--once', 'cut.gz'], { cwd }))).toBe('file-invalid');
    await appendFile(join(cwd, 'server.log'), QUIET);
    expect(await quorate(['watch', '--once', 'server.log'], { cwd })).toMatchObject({ status: 0, stderr: '' });
    await appendFile(join(cwd, 'server.log'), `${QUIET.slice(0, 60)}\n`);
    const ended = await quorate(['watch', '--once', 'server.log'], { cwd });
    expect([ended.status, ended.stdout]).toEqual([
      5,
      expect.stringContaining('1 evaluated, 1 not audit entries, 1 not understood'),
    ]);
  });

  it.each([
    ['exceptions: [{ rules: [configurations], path: sys/*, reason: r, until: 2099-01-01 }]', 0, 'unknown rule'],
    ['rules: [{ name: a, paths: [v1/kv/*], why: w, next: n }]', 5, 'can never match'],
    ['rules: [{ name: a, paths: [kv/payroll/*], why: w, next: n }]', 5, 'start with kv/data/'],
  ])('warns of %s', async (settings, status, warning) => {
    const cwd = await temporaryFolder();
    await writeFile(join(cwd, 'audit.log'), QUIET);
    const clusters = 'clusters: { a: { peers: [{ name: b, address: "https://b" }] } }';
    await writeFile(join(cwd, 'quorate.yaml'), `${clusters}\nwatch: { ${settings} }\n`);
    const ended = await quorate(['watch', '--once', 'audit.log'], { cwd });
    expect([ended.status, ended.stderr.replaceAll(/\s+/g, ' ')]).toEqual([status, expect.stringContaining(warning)]);
  });
});
