import { createHash, X509Certificate } from 'node:crypto';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import { QUORATE_ISSUER_NAME } from './setup-plan-helpers.ts';

/** A CA certificate in a PKI engine. */
export interface PkiIssuer {
  readonly id: string;
  /** Empty if the engine does not hold the private key. */
  readonly keyId: string;
  readonly certificate: X509Certificate;
}

/**
 * Reads a PKI engine's default issuer. Returns undefined if there is no issuer or no engine.
 * @throws as requests do.
 */
export async function readDefaultIssuer(
  session: PeerSession,
  mount: string,
  signal: AbortSignal,
): Promise<PkiIssuer | undefined> {
  const config = (await session.read(`${mount}/config/issuers`, { signal })) as ResponseFields | null;
  const id = config?.['default'];
  return typeof id === 'string' && id !== '' ? readIssuer(session, mount, id, signal) : undefined;
}

/** @throws as requests do. */
export async function findIssuerByCertificate(
  session: PeerSession,
  mount: string,
  { fingerprint256: fingerprint }: X509Certificate,
  signal: AbortSignal,
): Promise<PkiIssuer | undefined> {
  for (const id of await session.list(`${mount}/issuers`, { signal })) {
    const issuer = await readIssuer(session, mount, id, signal);
    if (issuer?.certificate.fingerprint256 === fingerprint) return issuer;
  }
  return undefined;
}

async function readIssuer(
  session: PeerSession,
  mount: string,
  id: string,
  signal: AbortSignal,
): Promise<PkiIssuer | undefined> {
  const issuer = (await session.read(`${mount}/issuer/${id}`, { signal })) as ResponseFields | null;
  if (issuer === null) return undefined;
  return {
    id,
    keyId: typeof issuer['key_id'] === 'string' ? issuer['key_id'] : '',
    certificate: new X509Certificate(String(issuer['certificate'])),
  };
}

/** The CA key that quorate generated in a PKI engine. */
export interface ManagedPkiCaKey {
  readonly id: string;
  /** Reports whether a certificate is for this key. */
  readonly isOf: (certificate: X509Certificate) => boolean;
}

/** @throws as requests do. */
export async function findManagedPkiCaKey(
  session: PeerSession,
  mount: string,
  signal: AbortSignal,
): Promise<ManagedPkiCaKey | undefined> {
  for (const id of await session.list(`${mount}/keys`, { signal })) {
    const key = (await session.read(`${mount}/key/${id}`, { signal })) as ResponseFields | null;
    if (key?.['key_name'] !== QUORATE_ISSUER_NAME) continue;
    const subjectKeyId = String(key['subject_key_id']).replaceAll(':', '');
    return { id, isOf: (certificate) => subjectKeyId === computeSubjectKeyId(certificate) };
  }
  return undefined;
}

/** Computes the key ID of RFC 5280, 4.2.1.2 (1): the SHA-1 of the public key bits, the last 65 bytes for P-256. */
const computeSubjectKeyId = ({ publicKey }: X509Certificate): string =>
  createHash('sha1')
    .update(publicKey.export({ type: 'spki', format: 'der' }).subarray(-65))
    .digest('hex');
