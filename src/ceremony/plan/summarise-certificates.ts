import { X509Certificate } from 'node:crypto';

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/** Half of a SHA-256, as `openssl x509 -fingerprint` prints it. Whole, it would look like a share. */
const HALF_FINGERPRINT_CHARS = 16 * 3;

/**
 * The text with each certificate as people can compare it: whose it is, how long it is valid, and its fingerprint. In PEM
 * nobody could tell one from another, and its lines look like secrets.
 */
export function summarisePemCertificates(text: string): string {
  return text.replaceAll(PEM, (pem) => {
    try {
      const { subject, validToDate, fingerprint256 } = new X509Certificate(pem);
      // A subject is optional in a certificate, whatever its type says.
      const whose = ((subject as string | undefined) ?? '').split('\n').join(', ') || 'no subject';
      return [
        `certificate of ${whose}, valid until ${validToDate.toISOString().slice(0, 10)}, SHA-256 fingerprint:`,
        fingerprint256.slice(0, HALF_FINGERPRINT_CHARS),
        fingerprint256.slice(HALF_FINGERPRINT_CHARS),
      ].join('\n');
    } catch {
      return pem;
    }
  });
}
