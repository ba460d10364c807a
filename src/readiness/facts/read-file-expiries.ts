import { X509Certificate } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Config } from '../../config/config.ts';
import { extractCertificates } from '../../core/certificates.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { attemptRead } from './attempt.ts';
import { type ClusterFacts, type Expiry, isUnreadable } from './facts.ts';

/** Reads the expiry of the CAs, client certificates and node root certificates that quorate.yaml names. */
export async function readCertificateExpiries({ clusters, wallets }: Config, unchecked: string[]): Promise<Expiry[]> {
  const expiries: Expiry[] = [];
  const add = (name: string, bytes: Uint8Array): void => {
    for (const pem of extractCertificates(bytes)) {
      try {
        const { subject, validToDate } = new X509Certificate(pem);
        const [, commonName] = /^CN=(.*)$/m.exec(subject) ?? [];
        expiries.push({
          kind: 'certificate',
          name: commonName === undefined ? name : `${name} (${commonName})`,
          time: validToDate.toISOString(),
        });
      } catch {
        unchecked.push(`The expiry of the ${name} is unknown: the certificate is invalid.`);
      }
    }
  };
  for (const [cluster, { ca, auth, 'client-certificate': client }] of Object.entries(clusters)) {
    const files = {
      'CA': ca,
      'client certificate': client,
      'login certificate': auth.method === 'cert' ? auth.certificate : undefined,
    };
    for (const [role, path] of Object.entries(files)) {
      if (path === undefined) continue;
      const failure = await attemptRead(async () => {
        for (const file of await listFiles(path)) add(`${role} of ${cluster}`, await readFileWithLimit(file));
        return undefined;
      });
      if (failure !== undefined)
        unchecked.push(`The expiry of the ${role} of ${cluster} is unknown: ${failure.problem}.`);
    }
  }
  for (const [wallet, { nodes }] of Object.entries(wallets)) {
    for (const [node, { 'tls-root': root }] of Object.entries(nodes))
      if (root !== undefined) add(`TLS root of ${wallet}/${node}`, Buffer.from(root, 'base64'));
  }
  return expiries;
}

/** Finds the custodians' OpenPGP keys, in the backups' files and in `keys/` beside quorate.yaml, and reads their expiry. */
export async function readCustodianKeys(
  config: Config,
  clusters: readonly ClusterFacts[],
  unchecked: string[],
): Promise<{ readonly expiries: readonly Expiry[]; readonly keyFiles: ReadonlyMap<string, string> }> {
  const backupCustodians = Object.values(config.wallets)
    .flatMap(({ nodes }) => Object.values(nodes))
    .flatMap(({ backup }) => backup?.custodians ?? []);
  const owners = new Map([
    ...backupCustodians.map(({ name, pgp }) => [pgp.fingerprint, name] as const),
    ...clusters
      .flatMap(({ seals }) => seals)
      .flatMap(({ roster }) => (roster === undefined || isUnreadable(roster) ? [] : roster.shares))
      .flatMap(({ holder, pgp }) => (pgp === undefined ? [] : [[pgp, holder] as const])),
  ]);
  const keyFiles = new Map<string, string>();
  const expiries: Expiry[] = [];
  if (owners.size === 0) return { expiries, keyFiles };
  const { readPublicKeyExpiry } = await import('../../core/openpgp/keys.ts');
  const folderFiles = await listFiles(join(config.folder, 'keys')).catch(() => []);
  for (const file of new Set([
    ...backupCustodians.map(({ pgp }) => resolve(config.folder, pgp.file)),
    ...folderFiles,
  ])) {
    const key = await attemptRead(async () => {
      const bytes = await readFileWithLimit(file);
      // The folder may also hold private keys.
      return readPublicKeyExpiry(bytes).finally(() => bytes.fill(0));
    });
    if (isUnreadable(key) || !owners.has(key.fingerprint) || keyFiles.has(key.fingerprint)) continue;
    keyFiles.set(key.fingerprint, file);
    const name = `OpenPGP key of ${owners.get(key.fingerprint)}`;
    if (key.expires !== undefined) expiries.push({ kind: 'custodian-key', name, time: key.expires.toISOString() });
  }
  const missing = new Set([...owners].filter(([fingerprint]) => !keyFiles.has(fingerprint)).map(([, name]) => name));
  if (missing.size > 0)
    unchecked.push(
      `The expiry of the OpenPGP keys of ${[...missing].join(', ')} is unknown: put the public keys into keys/ beside quorate.yaml.`,
    );
  return { expiries, keyFiles };
}

/** Returns the regular files in a folder, or else `path` itself. */
async function listFiles(path: string): Promise<readonly string[]> {
  if (!(await stat(path)).isDirectory()) return [path];
  const files = (await readdir(path)).sort().map((name) => join(path, name));
  const stats = await Promise.all(files.map((file) => stat(file).catch(() => undefined)));
  return files.filter((_, index) => stats[index]?.isFile() === true);
}
