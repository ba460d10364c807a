import type { RevocationResult } from './credential.ts';
import type { CredentialRunResult } from './run-with-credentials.ts';
import type { CredentialRevocationReport } from './replace-expiring-credential.ts';

/** The report of one `quorate exec` run. It contains no secrets. */
export interface ExecRunReport {
  readonly program: { readonly status: number | null; readonly signal: string | null };
  /** RFC 3339, by the local clock. */
  readonly ended: string;
  readonly credentials: readonly Readonly<Record<string, unknown>>[];
  /** The number of older credentials omitted from a long run's list. Failed revocations are never omitted. */
  readonly omitted?: number;
  /** Whether every credential is known to be unusable. */
  readonly proved: boolean;
}

export function buildExecRunReport({ program, ended, reports }: CredentialRunResult): ExecRunReport {
  const omitted = reports.reduce((sum, report) => sum + report.omitted, 0);
  return {
    program: { status: program.status, signal: program.signal },
    ended,
    credentials: reports.flatMap(buildEntries),
    ...(omitted === 0 ? {} : { omitted }),
    proved: reports.every(({ revocations }) => revocations.every(isProved)),
  };
}

const isProved = ({ state }: RevocationResult): boolean => state === 'proved';

/** Builds the report entries. Certificates that replace each other in the same files or agent share one entry. */
function buildEntries({ kind, name, delivery, revocations }: CredentialRevocationReport): ExecRunReport['credentials'] {
  const groups = delivery === 'refreshed' ? [revocations] : revocations.map((revocation) => [revocation]);
  return groups.map((group) => {
    const left = group.flatMap((revocation) => revocation.left);
    const certificates = group.flatMap(({ facts }): unknown => facts['certificates'] ?? []);
    return {
      kind,
      name,
      proved: group.every(isProved),
      ...group.at(-1)?.facts,
      ...(certificates.length === 0 ? {} : { certificates }),
      ...(left.length === 0 ? {} : { left }),
    };
  });
}
