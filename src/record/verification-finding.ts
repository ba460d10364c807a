import { omitUndefined } from '../core/omit-undefined.ts';
import type { Finding } from '../core/diagnostic-finding.ts';

/** The result of one check of a record. An `unchecked` finding fails the verification, as an error does. */
export interface RecordVerificationFinding extends Finding {
  readonly code: keyof typeof SUBJECTS;
  readonly subject: string;
  readonly severity: 'ok' | 'note' | 'unchecked' | 'error';
  /** The line number in the record or in SHA256SUMS, starting at 1. */
  readonly line?: number;
}

const SUBJECTS = {
  'record': 'record',
  'head': 'head',
  'outputs': 'outputs',
  'signatures': 'signatures',
  'roles': 'roles',
  'script': 'script',
  'receipts': 'receipts',
  'audit-log': 'audit log',
} as const;

export const verificationFinding = (
  code: RecordVerificationFinding['code'],
  severity: RecordVerificationFinding['severity'],
  message: string,
  line?: number,
): RecordVerificationFinding => ({ code, subject: SUBJECTS[code], severity, message, ...omitUndefined({ line }) });

/** A finding in the JSON output of `ceremony verify`. */
export interface RecordFindingJson {
  readonly about: string;
  readonly outcome: 'ok' | 'note' | 'unchecked' | 'fail';
  readonly text: string;
  readonly line?: number;
}

export function toRecordFindingJson({
  subject,
  severity,
  message,
  line,
}: RecordVerificationFinding): RecordFindingJson {
  return {
    about: subject,
    outcome: severity === 'error' ? 'fail' : severity,
    text: message,
    ...omitUndefined({ line }),
  };
}
