import { createPrivateKey, webcrypto, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { errorFinding, type Finding } from '../../core/diagnostic-finding.ts';
import { isQuorateError } from '../../core/errors.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { readSecretFile, readTextFile, replaceFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { loadX509, ensureTrailingNewline, exportPrivateKeyPem } from '../../core/x509.ts';
import { type PinnedSigningKey, parseSigningPublicKey, type NodeSigner } from '../shares/signing.ts';
import {
  formatRootCertificateSubject,
  signCertificateWithNodeKey,
  CERTIFICATE_BACKDATE_MS,
  type NodeRootCertificate,
  type NodeTrustRoots,
} from './root-certificate.ts';

/** The files that the node's program reads, in a dedicated folder. Each is self-contained and replaced atomically. */
export const NODE_TLS_FILES = {
  /** The private key, then its certificate. */
  node: 'node.pem',
  /** The root certificates of the other nodes. */
  peers: 'peers.pem',
} as const;

const HOUR_MS = 60 * 60 * 1000;
const CERTIFICATE_LIFETIME_MS = 24 * HOUR_MS;
/** The timer renews every six hours, so less validity remains only if renewal is not working. */
const MIN_REMAINING_VALIDITY_MS = 12 * HOUR_MS;

/**
 * Writes a node's new key and certificate, and its trusted roots.
 * @returns the certificate's expiry.
 */
export async function writeNodeTlsFiles(
  folder: string,
  wallet: string,
  { own, peers }: NodeTrustRoots,
  signer: NodeSigner,
): Promise<Date> {
  const { pem, expires } = await issueNodeCertificate(wallet, own, signer);
  try {
    await ensurePrivateFolder(folder);
    // Write the trusted roots first, so that a node that starts now knows any new peer.
    await replaceFile(join(folder, NODE_TLS_FILES.peers), concatCertificates(peers));
    await pem.expose((bytes) => replaceFile(join(folder, NODE_TLS_FILES.node), bytes));
    return expires;
  } finally {
    pem.wipe();
  }
}

/** Issues a new certificate, and returns the files' contents as JSON: `{"node", "peers"}`. The caller wipes it. */
export async function issueNodeTlsJson(
  wallet: string,
  { own, peers }: NodeTrustRoots,
  signer: NodeSigner,
): Promise<Secret> {
  const { pem } = await issueNodeCertificate(wallet, own, signer);
  try {
    return Secret.fromText(JSON.stringify({ node: pem.exposeText(), peers: concatCertificates(peers) }));
  } finally {
    pem.wipe();
  }
}

const concatCertificates = (peers: readonly NodeRootCertificate[]): string =>
  peers.map(({ certificate }) => certificate).join('');

async function issueNodeCertificate(
  wallet: string,
  { node, names }: NodeRootCertificate,
  signer: NodeSigner,
): Promise<{ readonly pem: Secret; readonly expires: Date }> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-256' }, true, ['sign', 'verify']);
  const expires = new Date(Date.now() + CERTIFICATE_LIFETIME_MS);
  const publicKey = await webcrypto.subtle.exportKey('spki', keys.publicKey);
  const issuer = parseSigningPublicKey(signer.key).export({ type: 'spki', format: 'der' });
  const certificate = await signCertificateWithNodeKey(x509, signer, {
    subject: `CN=${names[0] ?? ''}`,
    issuer: formatRootCertificateSubject(wallet, node),
    notBefore: new Date(Date.now() - CERTIFICATE_BACKDATE_MS),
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
  const key = await exportPrivateKeyPem(keys.privateKey);
  try {
    const text = Buffer.from(ensureTrailingNewline(certificate.toString('pem')));
    const keyAndCertificate = key.expose((bytes) => Buffer.concat([bytes, text]));
    const pem = new Secret(keyAndCertificate);
    keyAndCertificate.fill(0);
    return { pem, expires };
  } finally {
    key.wipe();
  }
}

/**
 * Returns the problems with a node's TLS files, including a certificate that expires within 12 hours.
 * @throws QuorateError file errors, except for missing files.
 */
export async function checkNodeTlsFiles(
  folder: string,
  key: PinnedSigningKey,
  { own, peers }: NodeTrustRoots,
): Promise<{ readonly problems: readonly Finding[]; readonly expires?: Date }> {
  const file = join(folder, NODE_TLS_FILES.node);
  const pem = await readSecretFile(file).catch(ignoreMissingFileError);
  const trustedRoots = await readTextFile(join(folder, NODE_TLS_FILES.peers)).catch(ignoreMissingFileError);
  const problems =
    trustedRoots?.trim() === concatCertificates(peers).trim()
      ? []
      : [
          errorFinding(
            'peer-roots',
            `${NODE_TLS_FILES.peers} does not contain the other nodes' pinned root certificates`,
          ),
        ];
  if (pem === undefined)
    return { problems: [...problems, errorFinding('certificate-missing', `${file} does not exist`)] };
  let certificate: X509Certificate;
  let keyMatchesCertificate: boolean;
  try {
    const text = pem.exposeText();
    certificate = new X509Certificate(text);
    keyMatchesCertificate = certificate.checkPrivateKey(createPrivateKey(text));
  } catch {
    const message = `${file} does not contain a private key and a certificate`;
    return { problems: [...problems, errorFinding('certificate-invalid', message)] };
  } finally {
    pem.wipe();
  }
  const names = own.names.map((name) => `DNS:${name}`).join(', ');
  if (
    !keyMatchesCertificate ||
    !certificate.verify(parseSigningPublicKey(key)) ||
    certificate.subjectAltName !== names
  ) {
    const message = `${NODE_TLS_FILES.node} does not belong to this node, or was issued by another root certificate`;
    problems.push(errorFinding('certificate-mismatch', message));
  }
  const expires = certificate.validToDate;
  if (expires.getTime() - Date.now() < MIN_REMAINING_VALIDITY_MS)
    problems.push(errorFinding('certificate-expiry', `${NODE_TLS_FILES.node} was not renewed in time`));
  return { problems, expires };
}

function ignoreMissingFileError(error: unknown): undefined {
  if (!isQuorateError(error, 'file-missing')) throw error;
}
