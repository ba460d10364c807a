import { X509Certificate } from 'node:crypto';

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
/** Half of a SHA-256 fingerprint as `openssl x509 -fingerprint` prints it. A whole one would look like a share. */
const HALF_FINGERPRINT_CHARS = 16 * 3;

/**
 * Replaces each PEM certificate in `text` with its subject, expiry date and fingerprint. Reviewers cannot compare PEM,
 * and its lines look like secrets.
 */
export function summarisePemCertificates(text: string): string {
  return text.replaceAll(PEM, (pem) => {
    try {
      const { subject, validToDate, fingerprint256 } = new X509Certificate(pem);
      // A certificate may have no subject, despite the declared type.
      const subjectLine = ((subject as string | undefined) ?? '').split('\n').join(', ') || 'no subject';
      return [
        `certificate of ${subjectLine}, valid until ${validToDate.toISOString().slice(0, 10)}, SHA-256 fingerprint:`,
        fingerprint256.slice(0, HALF_FINGERPRINT_CHARS),
        fingerprint256.slice(HALF_FINGERPRINT_CHARS),
      ].join('\n');
    } catch {
      return pem;
    }
  });
}
