import type { X509Certificate } from 'node:crypto';
import { QuorateError } from '../core/errors.ts';
import { POD_HINTS } from './kubernetes/hints.ts';
import { cliVariable } from './server-cli.ts';

/** As a certificate has them: they come from a server that is not proved, and go onto a screen. */
const NAME = /(?:DNS|IP Address):([\w.*:-]{1,100})/g;
const MOST_NAMES = 5;

const authorityHint = (): string =>
  `Name its authority: ca in quorate.yaml, --ca or ${cliVariable('CACERT')}; or pin the certificate. If you have done so, rule out a man-in-the-middle, such as a proxy that decrypts TLS.`;

/** What a code of Node's or OpenSSL's means: the first whose pattern fits. The reason goes on after the server's name. */
const FAULTS: readonly (readonly [
  code: RegExp,
  fault: (shown: X509Certificate | undefined) => { readonly reason: string; readonly hint: string },
  podHint?: string,
])[] = [
  [
    /ALTNAME_INVALID|HOSTNAME_MISMATCH/,
    (shown) => ({
      reason: `has a certificate for other names${namesOf(shown)}`,
      hint: `Use one of these in the address; or say which one it must be: server-name in quorate.yaml, or ${cliVariable('TLS_SERVER_NAME')}.`,
    }),
    POD_HINTS.wrongName,
  ],
  [
    /^CERT_HAS_EXPIRED$/,
    (shown) =>
      shown !== undefined && Date.parse(shown.validTo) < Date.now()
        ? {
            reason: `has a certificate that expired on ${day(shown.validTo)}`,
            hint: `Renew the certificate and send the server SIGHUP, or correct this machine's clock. To unseal it first, get the fingerprint on the server (openssl x509 -noout -fingerprint -sha256 -in FILE), unset ${cliVariable('CACERT')}, and run: quorate unseal --address URL --pin SHA256`,
          }
        : {
            reason: 'has a certificate whose authority has expired',
            hint: `Name the authority's new certificate: ca in quorate.yaml, --ca or ${cliVariable('CACERT')}.`,
          },
  ],
  [
    /^CERT_NOT_YET_VALID$/,
    (shown) => ({
      reason: `has a certificate that is not valid yet${shown === undefined ? '' : `, but from ${day(shown.validFrom)} on`}`,
      hint: "Is this machine's clock right? Else wait until then, or have another one issued.",
    }),
  ],
  [
    /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|^EPROTO$/,
    () => ({
      reason: 'does not speak TLS',
      hint: 'If it speaks plain http, write http:// before its address: without that, https is meant. Tokens and shares then travel in clear: do so on this machine only.',
    }),
    POD_HINTS.noTls,
  ],
  [
    /ALERT_(?:CERTIFICATE_REQUIRED|BAD_CERTIFICATE|UNKNOWN_CA|CERTIFICATE_(?:UNKNOWN|EXPIRED|REVOKED))/,
    () => ({
      reason: 'wants a client certificate of an authority that it trusts',
      hint: `Name it and its key: client-certificate and client-key in quorate.yaml, or ${cliVariable('CLIENT_CERT')} and ${cliVariable('CLIENT_KEY')}.`,
    }),
  ],
  [
    /^DEPTH_ZERO_SELF_SIGNED_CERT$/,
    () => ({
      reason: 'has a certificate that it signed itself, and that nobody here vouches for',
      hint: authorityHint(),
    }),
  ],
  [
    /ISSUER|SELF_SIGNED|UNABLE_TO_VERIFY/,
    () => ({ reason: 'has a certificate of an authority that is not trusted here', hint: authorityHint() }),
  ],
];

/** An error for a connection that TLS refused. @param shown the certificate of the other side, where it came to that. */
export function tlsError(name: string, code: string, shown?: X509Certificate, isPod = false): QuorateError {
  const [, describe, podHint] = FAULTS.find(([pattern]) => pattern.test(code)) ?? [];
  const known = describe?.(shown);
  const { reason, hint } = known ?? { reason: `is not proved to be the right server (${code})`, hint: authorityHint() };
  return new QuorateError('server-identity', `${name} ${reason}`, { hint: isPod ? (podHint ?? hint) : hint });
}

/** `: a.example, 10.0.0.1`, or nothing where it has none. */
function namesOf(shown: X509Certificate | undefined): string {
  const names = [...(shown?.subjectAltName ?? '').matchAll(NAME)].map(([, name]) => name ?? '');
  if (names.length === 0) return '';
  return `: ${names.slice(0, MOST_NAMES).join(', ')}${names.length > MOST_NAMES ? ' and more' : ''}`;
}

const day = (date: string): string => new Date(date).toISOString().slice(0, 10);
