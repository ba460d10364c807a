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
 * Each node is an authority of its own, for its own names alone: its root certificate is signed by the signing key that
 * quorate.yaml pins, which nobody else has. A stolen key vouches for its node only, and there is no authority that could
 * vouch for all.
 */

const DAY_MS = 24 * 60 * 60 * 1000;
const ROOT_LIFETIME_MS = 3650 * DAY_MS;
/** Clocks of machines differ. */
export const CERTIFICATE_BACKDATE_MS = 60 * 60 * 1000;

/** A node's root certificate that was checked: whoever trusts it trusts the node's signing key, for `names`. */
export interface NodeRootCertificate {
  readonly node: string;
  /** The first is the node's own; all are host names in lower case. */
  readonly names: readonly string[];
  /** PEM. */
  readonly certificate: string;
  readonly expires: Date;
}

/** What a node is called wherever it runs. */
export const getNodeHostName = (wallet: string, node: string): string => `${node}.${wallet}.quorate.internal`;

export function isHostName(text: string): boolean {
  return (
    text.length <= 253 && /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$/.test(text)
  );
}

/** The root certificate of a node as quorate.yaml has it: DER in base64. @param more names besides its own. */
export async function createNodeRootCertificate(
  wallet: string,
  node: string,
  signer: NodeSigner,
  more: readonly string[] = [],
): Promise<string> {
  const x509 = await loadX509();
  const names = [...new Set([getNodeHostName(wallet, node), ...more])];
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

/** A certificate that a node signs, with its key in a file or in an HSM. */
export function signCertificateWithNodeKey(
  { X509CertificateGenerator }: X509Library,
  signer: NodeSigner,
  content: Omit<Params, 'serialNumber' | 'signingKey' | 'signingAlgorithm'>,
): ReturnType<Create> {
  const algorithm = signer.key.startsWith('p256:')
    ? { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
    : { name: 'Ed25519' };
  // Of WebCrypto the library needs the signature alone, and of the key what algorithm it is for.
  const sign = (_algorithm: unknown, _key: unknown, bytes: ArrayBuffer) => signer.sign(new Uint8Array(bytes));
  const how = { serialNumber: generateSerialNumber(), signingAlgorithm: algorithm, signingKey: { algorithm } };
  const crypto = { subtle: { sign } };
  return X509CertificateGenerator.create({ ...content, ...how }, crypto);
}

/**
 * Reads the root certificate of a node.
 * @param text DER in base64. @param key the node's pinned signing key.
 * @throws QuorateError `signature-invalid` unless that key has signed exactly what `createNodeRootCertificate` makes.
 */
export async function verifyNodeRootCertificate(
  wallet: string,
  node: string,
  key: PinnedSigningKey,
  text: string,
): Promise<NodeRootCertificate> {
  const wrong = (why: string): QuorateError =>
    new QuorateError('signature-invalid', `the tls-root of ${node} ${why}`, {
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
    throw wrong('is not a certificate');
  }
  const pinned = parseSigningPublicKey(key);
  if (!certificate.publicKey.equals(pinned) || !certificate.verify(pinned)) {
    throw wrong("is not signed with the node's signing key");
  }
  const [own, ...more] = names;
  const expected = await buildNameConstraints(x509, names);
  const exact = constraints !== undefined && Buffer.from(constraints).equals(Buffer.from(expected.rawData));
  if (!certificate.ca || own !== getNodeHostName(wallet, node) || !more.every(isHostName) || !exact) {
    throw wrong("is not constrained to this node's host names");
  }
  return { node, names, certificate: ensureTrailingNewline(certificate.toString()), expires: certificate.validToDate };
}

/** The root certificates of a wallet as one of its nodes needs them. */
export interface NodeTrustRoots {
  readonly own: NodeRootCertificate;
  readonly peers: readonly NodeRootCertificate[];
}

/**
 * Checks the pinned roots of all nodes.
 * @param pinned by node, as quorate.yaml has them.
 * @throws QuorateError `usage` where one is missing; `signature-invalid`; `policy` where two nodes have a name in common.
 */
export async function loadNodeTrustRoots(
  wallet: Wallet,
  pinned: ReadonlyMap<string, string>,
  node: string,
): Promise<NodeTrustRoots> {
  const missing = [...wallet.nodes.keys()].filter((name) => !pinned.has(name));
  if (missing.length > 0) {
    throw new QuorateError('usage', `quorate.yaml has no tls-root for ${missing.join(', ')} of ${wallet.name}`, {
      hint: `On each of these nodes, run quorate node tls ${wallet.name} --root, and add its output to quorate.yaml.`,
    });
  }
  const roots = await Promise.all(
    [...wallet.nodes].map(([name, key]) => verifyNodeRootCertificate(wallet.name, name, key, pinned.get(name) ?? '')),
  );
  const shared = [...new Set(sharedNames(roots))];
  if (shared.length > 0) {
    throw new QuorateError(
      'policy',
      `the root certificates of two nodes of ${wallet.name} both cover ${shared.join(', ')}`,
      {
        hint: 'Recreate the root certificate of one of the nodes, without that name.',
      },
    );
  }
  const own = roots.find((root) => root.node === node);
  if (own === undefined) throw new QuorateError('usage', `${wallet.name} has no node with that name`);
  return { own, peers: roots.filter((root) => root !== own) };
}

/** Names that two nodes could both vouch for, by node; a name covers all below it. */
function sharedNames(roots: readonly NodeRootCertificate[]): readonly string[] {
  const covers = (name: string, other: string): boolean => name === other || other.endsWith(`.${name}`);
  return roots.flatMap(({ node, names }) =>
    roots.flatMap((other) =>
      other.node === node ? [] : names.filter((name) => other.names.some((one) => covers(name, one))),
    ),
  );
}
