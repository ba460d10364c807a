import { execFileSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { CEREMONY_SCRIPT_FILE } from '../../../src/record/folder.ts';
import {
  findCustodianKeysByFingerprint,
  loadCustodianTokenEncryptionKeys,
} from '../../../src/ceremony/remote/custodian-token-encryption-keys.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { openPgp } from '../../../src/core/openpgp/keys.ts';
import type { PgpPublicKeyInfo } from '../../../src/core/openpgp/openpgp.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { rosterOf } from '../../support/desk.ts';
import { armouredPublicKey, makeKeyPair } from '../../support/pgp.ts';

const tools = { ...openPgp, now: () => new Date() };

async function put(file: string, content: string | Uint8Array): Promise<void> {
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, content);
}

async function createKey(): Promise<Awaited<ReturnType<typeof makeKeyPair>> & { readonly fingerprint: string }> {
  const pair = await makeKeyPair();
  const { fingerprint } = await openPgp.checkPublicKey(pair.publicKey, { now: new Date(), minimumValidityDays: 0 });
  return { ...pair, fingerprint };
}

const fingerprintsIn = (keys: ReadonlyMap<string, PgpPublicKeyInfo>): Record<string, string> =>
  Object.fromEntries([...keys].map(([holder, { fingerprint }]) => [holder, fingerprint]));

it('finds public keys by fingerprint, whatever their files are called, and ignores everything else', async () => {
  const folder = await temporaryFolder();
  const [alice, bo, cleo] = await Promise.all([createKey(), createKey(), createKey()]);
  await put(join(folder, 'bo.asc'), await armouredPublicKey(alice.publicKey));
  await put(join(folder, 'z'), bo.publicKey);
  await put(join(folder, 'cleo.key'), cleo.privateKey);
  await put(join(folder, 'old', 'cleo.asc'), cleo.publicKey);
  await put(join(folder, 'README'), 'public keys');
  await put(join(folder, 'large'), new Uint8Array(2 << 20));
  execFileSync('mkfifo', [join(folder, 'pipe')]);
  const wanted = [
    { holder: 'Alice', pgp: alice.fingerprint },
    { holder: 'Bo', pgp: bo.fingerprint },
    { holder: 'Cleo', pgp: cleo.fingerprint },
    { holder: 'Dana', pgp: undefined },
  ];

  const found = await findCustodianKeysByFingerprint(
    [join(folder, 'missing'), join(folder, 'README'), folder],
    wanted,
    tools,
  );

  expect(fingerprintsIn(found)).toEqual({ Alice: alice.fingerprint, Bo: bo.fingerprint });
});

it("finds the keys of a ceremony's holders and custodians, and prefers the script's key to the roster's", async () => {
  const base = await temporaryFolder();
  const [replaced, alice, bo, cleo] = await Promise.all([createKey(), createKey(), createKey(), createKey()]);
  await put(join(base, 'keys', 'alice.asc'), replaced.publicKey);
  await put(join(base, 'keys', 'bo.asc'), bo.publicKey);
  await put(join(base, 'scripts', 'keys', 'cleo.asc'), cleo.publicKey);
  await put(join(base, 'scripts', 'new-alice.asc'), alice.publicKey);
  const custodians = [{ name: 'Alice Example', pgp: { file: 'new-alice.asc', fingerprint: alice.fingerprint } }];
  await put(join(base, 'record', CEREMONY_SCRIPT_FILE), renderYaml({ ceremony: 'rotate-root-key', custodians }));
  const plain = rosterOf(
    ['01', '02', '03'].map((x) => 'ab'.repeat(32) + x),
    { cluster: 'prod', threshold: 2 },
  );
  const shares = plain.shares.map((one, index) => ({ ...one, pgp: [replaced, bo, cleo][index]?.fingerprint }));

  const found = await loadCustodianTokenEncryptionKeys({
    cluster: { name: 'prod', peers: [], configFolders: [base] },
    roster: { ...plain, shares },
    scriptFolder: join(base, 'scripts'),
    folder: join(base, 'record'),
    tools,
  });

  expect(fingerprintsIn(found)).toEqual({
    'Alice Example': alice.fingerprint,
    'Bo Example': bo.fingerprint,
    'Cleo Example': cleo.fingerprint,
  });
});
