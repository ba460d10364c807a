import type { ConnectionOptions } from 'node:tls';
import { loadDefaultCaCertificates } from '../../core/trusted-cas.ts';
import { readCertificates } from '../../core/certificates.ts';
import { readSecretFile } from '../../core/files/files.ts';
import type { DatabaseAddress } from './driver-interface.ts';

/**
 * Returns Node's TLS options for a target, or undefined if it uses no TLS. For `prefer`, the caller implements the
 * fallback to plaintext.
 * @throws QuorateError `file-missing`, `file-invalid` for the CA file.
 */
export async function buildDatabaseTlsOptions(target: DatabaseAddress): Promise<ConnectionOptions | undefined> {
  const { tls, caFile, authority, host, clientCertificate: certificateFiles } = target;
  if (tls === 'disable' || host.startsWith('/')) return undefined;
  const certificateOptions = certificateFiles === undefined ? {} : await clientOptions(certificateFiles);
  if (tls === 'prefer' || tls === 'require') return { rejectUnauthorized: false, ...certificateOptions };
  const ca = caFile === undefined ? (authority ?? [...loadDefaultCaCertificates()]) : await readCertificates(caFile);
  return {
    rejectUnauthorized: true,
    minVersion: 'TLSv1.2',
    ca,
    ...certificateOptions,
    ...(tls === 'verify-ca' ? { checkServerIdentity: () => undefined } : {}),
  };
}

async function clientOptions(files: {
  readonly certificate: string;
  readonly key: string;
}): Promise<ConnectionOptions> {
  const key = await readSecretFile(files.key);
  try {
    return { cert: await readCertificates(files.certificate), key: key.exposeText() };
  } finally {
    key.wipe();
  }
}

/** Node's error codes for a certificate from an untrusted CA. */
const UNTRUSTED_CA_CODES =
  /^(?:UNABLE_TO_(?:GET_ISSUER_CERT(?:_LOCALLY)?|VERIFY_LEAF_SIGNATURE)|(?:DEPTH_ZERO_SELF_SIGNED|SELF_SIGNED)_CERT(?:_IN_CHAIN)?)$/;

/** The messages of the same errors. The MySQL driver replaces Node's code with its own. */
const UNTRUSTED_TEXT = /self.signed certificate|unable to (?:get (?:local )?issuer|verify the first) certificate/i;

export function isUntrustedCaError(error: unknown): boolean {
  const { code, message } = (error ?? {}) as { readonly code?: unknown; readonly message?: unknown };
  return (
    UNTRUSTED_CA_CODES.test(String(code)) || (code === 'HANDSHAKE_SSL_ERROR' && UNTRUSTED_TEXT.test(String(message)))
  );
}

/** Reports whether the certificate is from a trusted CA, but for a different host name. */
export const isHostnameMismatchError = (error: unknown): boolean =>
  (error as { readonly code?: unknown } | null)?.code === 'ERR_TLS_CERT_ALTNAME_INVALID';

export function connectionFailureHint(error: unknown): string {
  if (isUntrustedCaError(error))
    return "Provide the database's CA certificate in PEM format: ca in the setup file, or --database-ca FILE for other commands.";
  if (isHostnameMismatchError(error))
    return "The database's certificate is for a different host name: use that name in --target.";
  return 'Check that the database is running, and that the address and TLS mode are correct.';
}
