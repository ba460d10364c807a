import { X509Certificate } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData, getResponseWarnings } from '../../vault/responses/parse.ts';
import { isTokenRejected } from '../../vault/auth/token-lifecycle.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import type { RevocationResult } from '../credential.ts';
import { describeRevocation, revokeAndVerify, type ReportedRevocationStatus } from '../revoke.ts';
import { getRoleSetting, type SecretsEngineRoleRequest } from '../parse-role-option.ts';
import { missingCapabilityHint, secretsEngineError } from './secrets-engine-errors.ts';

/** A certificate, its chain and its key in PEM format, as stored for an idempotency key. */
export type CertificatePemBundle = Readonly<Record<'certificate' | 'chain' | 'key', string>>;

export interface IssuedCertificate {
  readonly certificate: string;
  /** The CA chain, starting with the issuing CA. */
  readonly chain: string;
  readonly key: Secret;
  readonly serial: string;
  /** Milliseconds since 1970. */
  readonly validFrom: number;
  readonly expiresAt: number;
}

export function parseCertificate({ certificate, chain, key }: CertificatePemBundle): IssuedCertificate {
  const { serialNumber, validFromDate, validToDate } = new X509Certificate(certificate);
  return {
    certificate,
    chain,
    key: Secret.fromText(key),
    serial: serialNumber.toLowerCase().replaceAll(/(..)(?=.)/g, '$1:'),
    validFrom: validFromDate.getTime(),
    expiresAt: validToDate.getTime(),
  };
}

export const commonNameHint = ({ role }: SecretsEngineRoleRequest): string =>
  `Specify a common name: --cert ${role},common-name=app.internal`;

/**
 * Issues a certificate with a key that the server generates. The request is safe to retry: a lost response held the
 * only copy of the key.
 * @throws QuorateError as `secretsEngineError`; `server-response`.
 */
export async function issueCertificate(
  session: VaultRequester,
  spec: SecretsEngineRoleRequest,
  options: VaultRequestOptions,
  warn?: (text: string) => void,
): Promise<IssuedCertificate> {
  const path = `${spec.mount}/issue/${spec.role}`;
  const list = (name: string): string | undefined => spec.settings.get(name)?.join(',');
  const body = {
    common_name: getRoleSetting(spec, 'common-name'),
    alt_names: list('alt-name'),
    ip_sans: list('ip'),
    uri_sans: list('uri'),
    ttl: getRoleSetting(spec, 'ttl'),
  };
  const response = await session.request('POST', path, body, { ...options, repeatable: true });
  if (response.status !== 200) {
    const hasError = (text: string): boolean => response.errors.some((line) => line.includes(text));
    const hint = hasError("notBefore before signer's notBefore")
      ? 'The role backdates certificates (not_before_duration, 30 s by default) to a time before the CA became valid. Wait for that long, then retry.'
      : `${missingCapabilityHint(path, 'update')}. Check that the role allows these names and this ttl.`;
    throw secretsEngineError(spec, `POST ${path}`, response, hasError('common_name') ? commonNameHint(spec) : hint);
  }
  for (const warning of getResponseWarnings(response)) warn?.(`${path}: ${warning}`);
  const { certificate, private_key: key, ca_chain: chain, issuing_ca: issuer } = getResponseData(response);
  if (typeof certificate !== 'string' || typeof key !== 'string') {
    throw new QuorateError('server-response', `the response from ${path} lacks the certificate or its private key`);
  }
  const issuers = Array.isArray(chain) && chain.length > 0 ? chain.map(String) : [];
  if (issuers.length === 0 && typeof issuer === 'string') issuers.push(issuer);
  const pem = (text: string): string => `${text.trim()}\n`;
  return parseCertificate({ certificate: pem(certificate), chain: issuers.map(pem).join(''), key: pem(key) });
}

/**
 * Reports whether a certificate is revoked. Returns false if the server does not store it (`no_store`).
 * @throws QuorateError as `toResponseError`.
 */
export async function isCertificateRevoked(
  session: VaultRequester,
  mount: string,
  serial: string,
  options: VaultRequestOptions,
): Promise<boolean> {
  const path = `${mount}/cert/${serial}`;
  const response = await session.request('GET', path, undefined, options);
  if (response.status !== 200 && response.status !== 404) throw toResponseError('the server', `GET ${path}`, response);
  return Number(getResponseData(response)['revocation_time']) > 0;
}

/**
 * Revokes a certificate with revoke-with-key, which needs no permission to revoke other certificates, and wipes the
 * key. Throws only on a bug.
 */
export async function revokeCertificate(
  session: VaultRequester,
  { mount, role }: SecretsEngineRoleRequest,
  { certificate, key, serial, expiresAt }: IssuedCertificate,
  timeoutMs: number,
): Promise<RevocationResult> {
  const attempt = async (options: VaultRequestOptions): Promise<ReportedRevocationStatus> => {
    if (expiresAt < Date.now()) return 'expired';
    const path = `${mount}/revoke-with-key`;
    const response = await session.request('POST', path, { certificate, private_key: key }, options);
    if (await isCertificateRevoked(session, mount, serial, options)) return true;
    if ([403, 404, 405].includes(response.status) && !isTokenRejected(response)) return 'not-allowed';
    if (response.status !== 200) throw toResponseError('the server', `POST ${path}`, response);
    throw new QuorateError('server-error', 'the server does not list the certificate as revoked');
  };
  try {
    const subject = `the certificate ${serial} of ${role}`;
    const revocation = describeRevocation(
      { subject, facts: { serial }, expiresAt },
      await revokeAndVerify(attempt, { timeoutMs }),
    );
    return { ...revocation, facts: { certificates: [revocation.facts] } };
  } finally {
    key.wipe();
  }
}
