import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { MANIFEST_SUFFIX, readSnapshotManifest } from '../../../src/ceremony/snapshot/manifest.ts';
import { temporaryFolder } from '../../support/cluster.ts';

/** Backups outlive releases. This text must stay readable, so never change it. */
const VERSION_1 = `manifest: 1
cluster: prod-eu
cluster-id: 3c37f620-f3e3-24ad-2759-fa32e17ce293
server: vault
version: 2.0.1+ent
taken: "2027-01-12T09:00:00.000Z"
raft-index: 76
size: 29077
digest: sha256:${'a1'.repeat(32)}
seal: shamir
shares: 1
threshold: 1
key-id: sha256:${'b2'.repeat(32)}
addresses:
  - https://vault-1.example:8200
roster:
  cluster: prod-eu
  generation: 2
  threshold: 1
  seal: shamir
  shares:
    - holder: Alice Example
      x: "00"
      fingerprint: { salt: ${'c3'.repeat(16)}, sha256: ${'d4'.repeat(32)} }
      status: claimed
roster-in-doubt: true
`;

it.each([
  ['as it was written', VERSION_1],
  ['with a byte order mark and CRLF line ends', `\uFEFF${VERSION_1.replaceAll('\n', '\r\n')}`],
  ['with a field of a later release', `${VERSION_1}later: field\n`],
])('reads version 1 of a manifest %s', async (_, text) => {
  const snapshot = join(await temporaryFolder(), 'a.snap');
  await writeFile(`${snapshot}${MANIFEST_SUFFIX}`, text);
  expect(await readSnapshotManifest(snapshot)).toMatchObject({
    'cluster': 'prod-eu',
    'version': '2.0.1+ent',
    'roster': { generation: 2 },
    'roster-in-doubt': true,
  });
});
