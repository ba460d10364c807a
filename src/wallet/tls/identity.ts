import { createPrivateKey, webcrypto, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { makeFolder } from '../../core/files/make-folder.ts';
import { readSecretFile, readText, replaceFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { loadX509, pemLines, privateKeyPem } from '../../core/x509.ts';
import { type PinnedKey, publicKeyOf, type Signer } from '../shares/signing.ts';
import { rootName, signed, SKEW, type TlsRoot, type Trust } from './root.ts';

/** What the node's program reads, in a folder of its own. Each file is replaced in one step, and is whole by itself. */
export const FILES = {
  /** The private key, then its certificate. */
  node: 'node.pem',
  /** The root certificates of the other nodes. */
  peers: 'peers.pem',
} as const;

const HOUR = 60 * 60 * 1000;
const LIFETIME = 24 * HOUR;
/** The timer renews every six hours: less than this is left only where it does not run. */
const LEAST = 12 * HOUR;

/** Writes a new key and certificate of a node, and whom it trusts. @returns until when the certificate is valid. */
export async function writeIdentity(
  folder: string,
  wallet: string,
  { own, peers }: Trust,
  signer: Signer,
): Promise<Date> {
  const { pem, expires } = await makeIdentity(wallet, own, signer);
  try {
    await makeFolder(folder);
    // First whom it trusts: a node that has a new peer must know it when it starts.
    await replaceFile(join(folder, FILES.peers), bundle(peers));
    await pem.expose((bytes) => replaceFile(join(folder, FILES.node), bytes));
    return expires;
  } finally {
    pem.wipe();
  }
}

/** For a program that takes no files: a new `{"node", "peers"}`, with what would be in them. The caller wipes it. */
export async function identityJson(wallet: string, { own, peers }: Trust, signer: Signer): Promise<Secret> {
  const { pem } = await makeIdentity(wallet, own, signer);
  try {
    return Secret.fromText(JSON.stringify({ node: pem.exposeText(), peers: bundle(peers) }));
  } finally {
    pem.wipe();
  }
}

const bundle = (peers: readonly TlsRoot[]): string => peers.map(({ certificate }) => certificate).join('');

async function makeIdentity(
  wallet: string,
  { node, names }: TlsRoot,
  signer: Signer,
): Promise<{ readonly pem: Secret; readonly expires: Date }> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, true, ['sign', 'verify']);
  const expires = new Date(Date.now() + LIFETIME);
  const publicKey = await webcrypto.subtle.exportKey('spki', keys.publicKey);
  const issuer = publicKeyOf(signer.key).export({ type: 'spki', format: 'der' });
  const certificate = await signed(x509, signer, {
    subject: `CN=${names[0] ?? ''}`,
    issuer: rootName(wallet, node),
    notBefore: new Date(Date.now() - SKEW),
    notAfter: expires,
    publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      new x509.SubjectAlternativeNameExtension(names.map((value) => ({ type: 'dns', value }))),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer),
    ],
  });
  const key = await privateKeyPem(keys.privateKey);
  try {
    const text = Buffer.from(pemLines(certificate.toString('pem')));
    const both = key.expose((bytes) => Buffer.concat([bytes, text]));
    const pem = new Secret(both);
    both.fill(0);
    return { pem, expires };
  } finally {
    key.wipe();
  }
}

/**
 * What is wrong with the files of a node: nothing where they are good for some hours.
 * @throws QuorateError as files do, but for those that are missing.
 */
export async function identityFaults(
  folder: string,
  key: PinnedKey,
  { own, peers }: Trust,
): Promise<{ readonly faults: readonly string[]; readonly expires?: Date }> {
  const file = join(folder, FILES.node);
  const pem = await readSecretFile(file).catch(missing);
  const trusted = await readText(join(folder, FILES.peers)).catch(missing);
  const faults =
    trusted?.trim() === bundle(peers).trim()
      ? []
      : [`${FILES.peers} does not contain the other nodes' pinned root certificates`];
  if (pem === undefined) return { faults: [...faults, `${file} does not exist`] };
  let certificate: X509Certificate;
  let fits: boolean;
  try {
    const text = pem.exposeText();
    certificate = new X509Certificate(text);
    fits = certificate.checkPrivateKey(createPrivateKey(text));
  } catch {
    return { faults: [...faults, `${file} does not contain a private key and a certificate`] };
  } finally {
    pem.wipe();
  }
  const names = own.names.map((name) => `DNS:${name}`).join(', ');
  if (!fits || !certificate.verify(publicKeyOf(key)) || certificate.subjectAltName !== names) {
    faults.push(`${FILES.node} does not belong to this node, or was issued by another root`);
  }
  const expires = certificate.validToDate;
  if (expires.getTime() - Date.now() < LEAST) faults.push(`${FILES.node} was not renewed in time`);
  return { faults, expires };
}

function missing(error: unknown): undefined {
  if (!isQuorateError(error, 'file-missing')) throw error;
}
