import { X509Certificate } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import {
  loadX509,
  buildNameConstraints,
  ensureTrailingNewline,
  readPermittedDnsNames,
  generateSerialNumber,
  type X509Library,
} from '../../core/x509.ts';
import type { Wallet } from '../shares/share-version-state.ts';
import { type PinnedSigningKey, parseSigningPublicKey, type NodeSigner } from '../shares/signing.ts';

/*
 * Each node is a separate CA, limited to its host names. Its root certificate is signed with the node's signing key,
 * which quorate.yaml pins. A stolen key can impersonate only that node, and no CA can issue certificates for all nodes.
 */

const DAY_MS = 24 * 60 * 60 * 1000;
const ROOT_LIFETIME_MS = 3650 * DAY_MS;
/** Allows for clock skew between machines. */
export const CERTIFICATE_BACKDATE_MS = 60 * 60 * 1000;

/** A node's verified root certificate. Trusting it means trusting the node's signing key for `names`. */
export interface NodeRootCertificate {
  readonly node: string;
  /** Lower-case host names. The first is the node's default name. */
  readonly names: readonly string[];
  /** PEM. */
  readonly certificate: string;
  readonly expires: Date;
}

/** Returns a node's default host name, which does not depend on where it runs. */
export const getNodeHostName = (wallet: string, node: string): string => `${node}.${wallet}.quorate.internal`;

export function isHostName(text: string): boolean {
  return (
    text.length <= 253 && /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$/.test(text)
  );
}

/**
 * Creates a node's root certificate, as DER in base64 for quorate.yaml.
 * @param extraNames additional host names.
 */
export async function createNodeRootCertificate(
  wallet: string,
  node: string,
  signer: NodeSigner,
  extraNames: readonly string[] = [],
): Promise<string> {
  const x509 = await loadX509();
  const names = [...new Set([getNodeHostName(wallet, node), ...extraNames])];
  const now = Date.now();
  const publicKey = parseSigningPublicKey(signer.key).export({ type: 'spki', format: 'der' });
  const root = await signCertificateWithNodeKey(x509, signer, {
    subject: formatRootCertificateSubject(wallet, node),
    issuer: formatRootCertificateSubject(wallet, node),
    notBefore: new Date(now - CERTIFICATE_BACKDATE_MS),
    notAfter: new Date(now + ROOT_LIFETIME_MS),
    publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await buildNameConstraints(x509, names),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  });
  return Buffer.from(root.rawData).toString('base64');
}

export const formatRootCertificateSubject = (wallet: string, node: string): string => `CN=${node} of ${wallet}`;

type Create = X509Library['X509CertificateGenerator']['create'];
type Params = Extract<Parameters<Create>[0], { readonly signingKey: unknown }>;

/** Signs a certificate with the node's signing key, which is in a file or an HSM. */
export function signCertificateWithNodeKey(
  { X509CertificateGenerator }: X509Library,
  signer: NodeSigner,
  content: Omit<Params, 'serialNumber' | 'signingKey' | 'signingAlgorithm'>,
): ReturnType<Create> {
  const algorithm = signer.key.startsWith('p256:')
    ? { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
    : { name: 'Ed25519' };
  // The library needs only `sign` from WebCrypto, and only the algorithm from the key.
  const sign = (_algorithm: unknown, _key: unknown, bytes: ArrayBuffer) => signer.sign(new Uint8Array(bytes));
  const signingParams = {
    serialNumber: generateSerialNumber(),
    signingAlgorithm: algorithm,
    signingKey: { algorithm },
  };
  const crypto = { subtle: { sign } };
  return X509CertificateGenerator.create({ ...content, ...signingParams }, crypto);
}

/**
 * Parses and verifies a node's root certificate.
 * @param text DER in base64.
 * @param key the node's pinned signing key.
 * @throws QuorateError `signature-invalid` unless that key signed it, with the constraints that
 * `createNodeRootCertificate` sets.
 */
export async function verifyNodeRootCertificate(
  wallet: string,
  node: string,
  key: PinnedSigningKey,
  text: string,
): Promise<NodeRootCertificate> {
  const invalidRootError = (reason: string): QuorateError =>
    new QuorateError('signature-invalid', `the tls-root of ${node} ${reason}`, {
      hint: `On ${node}, run quorate node tls ${wallet} --root, and add its output to quorate.yaml.`,
    });
  const x509 = await loadX509();
  const der = Buffer.from(text, 'base64');
  let certificate: X509Certificate;
  let names: readonly string[];
  let constraints: ArrayBuffer | undefined;
  try {
    certificate = new X509Certificate(der);
    const parsed = new x509.X509Certificate(der);
    names = await readPermittedDnsNames(parsed);
    constraints = parsed.getExtension('2.5.29.30')?.rawData;
  } catch {
    throw invalidRootError('is not a certificate');
  }
  const pinnedKey = parseSigningPublicKey(key);
  if (!certificate.publicKey.equals(pinnedKey) || !certificate.verify(pinnedKey)) {
    throw invalidRootError("is not signed with the node's signing key");
  }
  const [defaultName, ...extraNames] = names;
  const expected = await buildNameConstraints(x509, names);
  const hasExactConstraints =
    constraints !== undefined && Buffer.from(constraints).equals(Buffer.from(expected.rawData));
  if (
    !certificate.ca ||
    defaultName !== getNodeHostName(wallet, node) ||
    !extraNames.every(isHostName) ||
    !hasExactConstraints
  ) {
    throw invalidRootError("is not constrained to this node's host names");
  }
  return { node, names, certificate: ensureTrailingNewline(certificate.toString()), expires: certificate.validToDate };
}

/** A node's own root certificate, and those of the other nodes. */
export interface NodeTrustRoots {
  readonly own: NodeRootCertificate;
  readonly peers: readonly NodeRootCertificate[];
}

/**
 * Verifies the pinned roots of all nodes.
 * @param pinnedRoots the roots from quorate.yaml, by node.
 * @throws QuorateError `usage` if one is missing; `signature-invalid`; `policy` if two nodes have a name in common.
 */
export async function loadNodeTrustRoots(
  wallet: Wallet,
  pinnedRoots: ReadonlyMap<string, string>,
  node: string,
): Promise<NodeTrustRoots> {
  const missing = [...wallet.nodes.keys()].filter((name) => !pinnedRoots.has(name));
  if (missing.length > 0) {
    throw new QuorateError('usage', `quorate.yaml has no tls-root for ${missing.join(', ')} of ${wallet.name}`, {
      hint: `On each of these nodes, run quorate node tls ${wallet.name} --root, and add its output to quorate.yaml.`,
    });
  }
  const roots = await Promise.all(
    [...wallet.nodes].map(([name, key]) =>
      verifyNodeRootCertificate(wallet.name, name, key, pinnedRoots.get(name) ?? ''),
    ),
  );
  const overlappingNames = [...new Set(findOverlappingNames(roots))];
  if (overlappingNames.length > 0) {
    throw new QuorateError(
      'policy',
      `the root certificates of two nodes of ${wallet.name} both cover ${overlappingNames.join(', ')}`,
      {
        hint: 'Recreate the root certificate of one of the nodes, without that name.',
      },
    );
  }
  const own = roots.find((root) => root.node === node);
  if (own === undefined) throw new QuorateError('usage', `${wallet.name} has no node with that name`);
  return { own, peers: roots.filter((root) => root !== own) };
}

/** Returns the names that two nodes' roots both cover. A name also covers its subdomains. */
function findOverlappingNames(roots: readonly NodeRootCertificate[]): readonly string[] {
  const covers = (name: string, other: string): boolean => name === other || other.endsWith(`.${name}`);
  return roots.flatMap(({ node, names }) =>
    roots.flatMap((other) =>
      other.node === node ? [] : names.filter((name) => other.names.some((one) => covers(name, one))),
    ),
  );
}
