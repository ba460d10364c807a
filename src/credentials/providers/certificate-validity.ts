import { QuorateError } from '../../core/errors.ts';

/** A certificate's validity, in milliseconds since 1970. */
export interface CertificateValidity {
  readonly validFrom: number;
  readonly expiresAt: number;
}

/** Reports whether a stored certificate is fresh enough to be reused by a repeated job. */
export const isInFirstHalfOfValidity = ({ validFrom, expiresAt }: CertificateValidity): boolean =>
  Date.now() < (validFrom + expiresAt) / 2;

/** @throws QuorateError `server-response` for a new certificate that has already expired by the local clock. */
export function assertCertificateNotExpired(role: string, expiresAt: number): void {
  if (expiresAt > Date.now()) return;
  throw new QuorateError(
    'server-response',
    `the certificate just issued by role ${role} already expired at ${new Date(expiresAt).toISOString()}`,
    {
      hint: "Use a longer ttl, and compare this machine's clock with the server's.",
    },
  );
}
