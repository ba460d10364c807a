import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { MongoClient } from 'mongodb';
import { expect, it } from 'vitest';
import type { FindingJson } from '../../../src/core/diagnostic-finding.ts';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { credentialOf } from '../../support/credential.ts';
import type { DatabaseUser } from '../../support/database-server.ts';
import { ADMIN } from '../../support/doctor.ts';
import { mongod } from '../../support/mongodb.ts';
import { describeOn } from '../../support/only-on.ts';
import { errorCode } from '../../support/quorate.ts';

describeOn('vault').skipIf(mongod === undefined)('MongoDB with HashiCorp Vault', () => {
  const shared = sharedBroker({ engine: 'mongodb', tls: 'verify-full' });
  const doctor = async (role: string, expected: string): Promise<readonly FindingJson[]> => {
    const { runHere, folder, database, root } = shared();
    await writeFile(join(folder, 'root.password'), database.root.password, { mode: 0o600 });
    const ended = await runHere(['db', 'doctor', role, '--expect', expected, ...ADMIN, '--format', 'json'], root);
    const { findings } = JSON.parse(ended.stdout || '{}') as { readonly findings?: readonly FindingJson[] };
    if (findings === undefined) throw new Error(ended.stderr);
    return findings;
  };
  const bad = (findings: readonly FindingJson[]): readonly string[] =>
    findings.filter(({ level }) => level !== 'ok').map(({ level, code }) => `${level} ${code}`);

  it('is set up, and found as it was set up', async () => {
    const { runHere, root } = shared();
    const check = await runHere(['db', 'setup', 'setup.yaml', '--check'], root);
    expect(check.status, check.stderr).toBe(0);
    expect((await runHere(['db', 'setup', 'setup.yaml', '--yes', '--new-password'], root)).status).toBe(0);
  });

  it('gives each role what its template says, on its database alone', async () => {
    const { database } = shared();
    const commands = {
      reads: { find: 'item' },
      writes: { insert: 'item', documents: [{ id: 2 }] },
      changes: { collMod: 'item', validationLevel: 'off' },
    };
    const allowed = async (as: DatabaseUser, name: string): Promise<readonly string[]> => {
      const can: string[] = [];
      for (const [what, command] of Object.entries(commands)) {
        const isAllowed = await database.sql(JSON.stringify(command), as, name).then(
          () => true,
          (error: unknown) => {
            expect((error as { readonly code?: unknown }).code).toBe(13);
            return false;
          },
        );
        if (isAllowed) can.push(what);
      }
      return can;
    };
    await database.sql('{"insert":"item","documents":[{"id":1}]}', database.root, 'other');
    const can: Record<string, readonly string[]> = {};
    for (const role of ['read', 'write', 'migrate']) {
      const credential = await credentialOf(shared(), role);
      can[role] = await allowed(credential, 'app');
      expect(await allowed(credential, 'other')).toEqual([]);
    }
    expect(can).toEqual({ read: ['reads'], write: ['reads', 'writes'], migrate: ['reads', 'writes', 'changes'] });
  });

  it('gives a program an address that a driver takes, and proves that login and session are gone', async () => {
    const { run, folder, database } = shared();
    const ended = await run([
      ...['db', 'exec', 'write', '--prove', '--receipt', 'receipt.json', '--database-ca', 'ca.pem'],
      ...['--', 'sh', '-c', 'echo "$MONGODB_URI"'],
    ]);
    expect(ended.status, ended.stderr).toBe(0);
    const uri = ended.stdout.trim();
    expect(uri).toMatch(
      /^mongodb:\/\/app-write-\w{12}-\d+:[^:@]+@127\.0\.0\.1:\d+\/app\?authSource=admin&replicaSet=rs0&tls=true&tlsCAFile=/,
    );
    const receipt = JSON.parse(await readFile(join(folder, 'receipt.json'), 'utf8')) as { readonly proof: unknown };
    expect(receipt.proof).toMatchObject({ database: { login: 'refused', session: 'ended' } });
    const { username, password } = new URL(uri);
    expect(await database.canLogIn({ user: username, password: decodeURIComponent(password) })).toBe(false);
    const live = await run(['db', 'creds', 'read', '--format', 'url', '--database-ca', 'ca.pem', '--output', 'login']);
    expect(live.status, live.stderr).toBe(0);
    const client = new MongoClient((await readFile(join(folder, 'login'), 'utf8')).trim());
    expect(await client.db().collection('item').countDocuments()).toBeGreaterThan(0);
    await client.close();
  });

  it('is examined by the doctor, who finds too many rights and users without a lease', async () => {
    const { database } = shared();
    for (const [role, template] of Object.entries({ read: 'read-only', write: 'read-write', migrate: 'migration' })) {
      expect(bad(await doctor(role, template))).toEqual([]);
    }
    expect(bad(await doctor('write', 'read-only'))).toEqual(['fault write']);
    expect(bad(await doctor('migrate', 'read-write'))).toEqual(['fault ddl']);
    expect(bad(await doctor('read', 'migration'))).toEqual(['fault write', 'fault ddl']);
    const old = `app-read-abcdefghij01-${(Date.now() / 1000 - 3600).toFixed(0)}`;
    await database.sql(JSON.stringify({ createUser: old, pwd: 'x', roles: [] }));
    expect(JSON.stringify(await doctor('read', 'read-only'))).toContain(old);
    await database.sql(JSON.stringify({ dropUser: old }));
  });

  it("has the account's password rotated, and repaired when it was lost", async () => {
    const { runHere, root, database } = shared();
    const second = ['--second-admin', 'root', '--second-admin-password-file', 'root.password'];
    const rotate = (...more: readonly string[]) =>
      runHere(['db', 'rotate-root', 'app', ...second, '--yes', ...more, '--format', 'json'], root);
    const ended = await rotate('--old-password-file', 'admin.password');
    expect(ended.status, ended.stderr).toBe(0);
    expect(JSON.parse(ended.stdout)).toMatchObject({ outcome: 'rotated', proof: { oldPassword: 'refused' } });
    await database.sql(JSON.stringify({ updateUser: 'quorate_admin', pwd: 'nobody knows' }));
    const lost = await rotate();
    expect(errorCode(lost), lost.stderr).toBe('database-password-lost');
    const repaired = await rotate('--repair');
    expect(repaired.status, repaired.stderr).toBe(0);
    expect(JSON.parse(repaired.stdout)).toMatchObject({ outcome: 'repaired' });
  });
});

describeOn('openbao').skipIf(mongod === undefined)('MongoDB with OpenBao', () => {
  const shared = sharedBroker({ engine: 'mongodb', apply: false });

  it('is refused before anything is made, with the reason', async () => {
    const { runHere, root, live } = shared();
    const ended = await runHere(['db', 'setup', 'setup.yaml', '--yes'], root);
    expect(errorCode(ended), ended.stderr).toBe('server-unsupported');
    expect(ended.stderr).toContain('mongodb-database-plugin');
    const mount = await callPeer(live.cluster, 0, 'GET', 'database/config/app', { token: live.rootToken });
    expect(mount.status).toBe(404);
    expect(JSON.stringify(mount.body)).toContain('no handler');
  });
});
