import type { X509Certificate } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { POD_ERROR_HINTS } from '../kubernetes/error-hints.ts';
import { getVaultEnvVariableName } from '../cluster/detect-vault-or-bao-cli.ts';

/** Matches only safe characters in certificate names, which come from an unverified server and are printed. */
const NAME = /(?:DNS|IP Address):([\w.*:-]{1,100})/g;
const MAX_SHOWN_NAMES = 5;

const formatCaHint = (): string =>
  `Specify its CA (ca in quorate.yaml, --ca or ${getVaultEnvVariableName('CACERT')}), or pin the certificate. If you have done so, rule out a man-in-the-middle, such as a proxy that decrypts TLS.`;

/** Messages by Node or OpenSSL error code; the first matching pattern applies. The reason follows the server's name. */
const TLS_ERROR_MESSAGES: readonly (readonly [
  code: RegExp,
  describe: (certificate: X509Certificate | undefined) => { readonly reason: string; readonly hint: string },
  podHint?: string,
])[] = [
  [
    /ALTNAME_INVALID|HOSTNAME_MISMATCH/,
    (certificate) => ({
      reason: `has a certificate that is valid only for other names${formatCertificateNames(certificate)}`,
      hint: `Use one of these names in the address, or set the expected name: server-name in quorate.yaml, or ${getVaultEnvVariableName('TLS_SERVER_NAME')}.`,
    }),
    POD_ERROR_HINTS.wrongName,
  ],
  [
    /^CERT_HAS_EXPIRED$/,
    (certificate) =>
      certificate !== undefined && Date.parse(certificate.validTo) < Date.now()
        ? {
            reason: `has a certificate that expired on ${formatDate(certificate.validTo)}`,
            hint: `Renew the certificate and send the server SIGHUP, or correct this machine's clock. To unseal it first, get the fingerprint on the server (openssl x509 -noout -fingerprint -sha256 -in FILE), unset ${getVaultEnvVariableName('CACERT')}, and run: quorate unseal --address URL --pin SHA256`,
          }
        : {
            reason: 'has a certificate whose CA has expired',
            hint: `Specify the new CA certificate: ca in quorate.yaml, --ca or ${getVaultEnvVariableName('CACERT')}.`,
          },
  ],
  [
    /^CERT_NOT_YET_VALID$/,
    (certificate) => ({
      reason: `has a certificate that is not valid yet${certificate === undefined ? '' : ` (valid from ${formatDate(certificate.validFrom)})`}`,
      hint: "Check this machine's clock. If it is correct, wait until the certificate is valid, or issue a new one.",
    }),
  ],
  [
    /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|^EPROTO$/,
    () => ({
      reason: 'does not use TLS',
      hint: 'If the listener has TLS disabled, start the address with http:// (the default is https). Tokens and shares then travel in plaintext, so do this only on localhost.',
    }),
    POD_ERROR_HINTS.noTls,
  ],
  [
    /ALERT_(?:CERTIFICATE_REQUIRED|BAD_CERTIFICATE|UNKNOWN_CA|CERTIFICATE_(?:UNKNOWN|EXPIRED|REVOKED))/,
    () => ({
      reason: 'requires a client certificate from a CA that it trusts',
      hint: `Specify the certificate and its key: client-certificate and client-key in quorate.yaml, or ${getVaultEnvVariableName('CLIENT_CERT')} and ${getVaultEnvVariableName('CLIENT_KEY')}.`,
    }),
  ],
  [
    /^DEPTH_ZERO_SELF_SIGNED_CERT$/,
    () => ({
      reason: 'has an untrusted self-signed certificate',
      hint: formatCaHint(),
    }),
  ],
  [
    /ISSUER|SELF_SIGNED|UNABLE_TO_VERIFY/,
    () => ({ reason: 'has a certificate signed by an untrusted CA', hint: formatCaHint() }),
  ],
];

/**
 * Builds the error for a failed TLS connection.
 * @param certificate the server's certificate, if one was received.
 */
export function createTlsError(name: string, code: string, certificate?: X509Certificate, isPod = false): QuorateError {
  const [, describe, podHint] = TLS_ERROR_MESSAGES.find(([pattern]) => pattern.test(code)) ?? [];
  const description = describe?.(certificate);
  const { reason, hint } = description ?? { reason: `failed TLS verification (${code})`, hint: formatCaHint() };
  return new QuorateError('server-identity', `${name} ${reason}`, { hint: isPod ? (podHint ?? hint) : hint });
}

/** Formats a certificate's names as `: a.example, 10.0.0.1`, or as an empty string if it has none. */
function formatCertificateNames(certificate: X509Certificate | undefined): string {
  const names = [...(certificate?.subjectAltName ?? '').matchAll(NAME)].map(([, name]) => name ?? '');
  if (names.length === 0) return '';
  return `: ${names.slice(0, MAX_SHOWN_NAMES).join(', ')}${names.length > MAX_SHOWN_NAMES ? ' and more' : ''}`;
}

const formatDate = (date: string): string => new Date(date).toISOString().slice(0, 10);
