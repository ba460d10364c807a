import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { KeyringVersion } from '../shares/envelope.ts';
import { timestampSchema } from '../shares/sign-and-parse-status-statement.ts';
import { findSealingVersion, listLiveVersions } from './keys.ts';

const MAX_REPORT_AGE_HOURS = 24;
const HOUR_MS = 3_600_000;
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

const usageReportSchema = v.strictObject({
  format: v.literal('quorate-keyring-usage/1'),
  keyring: v.string(),
  node: v.string(),
  challenge: v.string(),
  time: timestampSchema,
  records: v.record(v.pipe(v.string(), v.regex(/^(?:0|[1-9]\d{0,9})$/)), count),
  unreadable: count,
});

/** The program's count of its sealed records, by key version. */
export type UsageReport = v.InferOutput<typeof usageReportSchema>;

/** @throws QuorateError `file-invalid`. */
export function parseUsageReport(text: string): UsageReport {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), usageReportSchema), text);
  if (result.success) return result.output;
  const field = result.issues[0].path?.[0]?.key;
  const isKnownField = typeof field === 'string' && Object.hasOwn(usageReportSchema.entries, field);
  throw new QuorateError(
    'file-invalid',
    `the --usage file is not a usage report${isKnownField ? `: "${field}" is missing or invalid` : ''}`,
    {
      hint: 'Have the running MPC program write the report, as docs/format-keyring.md specifies.',
    },
  );
}

export interface KeyringDescription {
  readonly name: string;
  readonly node: string;
  /** The committed epoch's challenge, which only a boot reveals. */
  readonly challenge: string;
  readonly versions: readonly KeyringVersion[];
}

/**
 * Checks that these versions may be destroyed. Only a recent and complete count by a program that has the present
 * keyring is evidence: such a program seals no further record with an older version.
 * @throws QuorateError `usage`, `key-in-use`.
 */
export function assertVersionsUnused(
  keyring: KeyringDescription,
  doomed: readonly number[],
  report: UsageReport,
  now = Date.now(),
): void {
  const live = listLiveVersions({ versions: [...keyring.versions] });
  const numbers = live.map(({ version }) => version);
  if (!doomed.every((version) => numbers.includes(version)))
    throw new QuorateError('usage', `--key-version must be one of the keyring's versions: ${numbers.join(', ')}`);
  const refuse = (message: string, hint: string): QuorateError =>
    new QuorateError('key-in-use', `nothing was destroyed: ${message}`, { hint });
  const sealing = findSealingVersion(live);
  if (doomed.some((version) => version === sealing) || numbers.every((version) => doomed.includes(version)))
    throw refuse(
      "the keyring's newest key stays in use",
      `First run quorate keyring rotate ${keyring.name}, restart the program, and have it reseal its records.`,
    );
  const again = 'Restart the program with quorate node boot, and have it write a new usage report.';
  if (report.keyring !== keyring.name || report.node !== keyring.node)
    throw refuse('the usage report is for another keyring or node', again);
  if (report.challenge !== keyring.challenge)
    throw refuse("the usage report is from a program that started before the keyring's last change", again);
  const ageHours = (now - Date.parse(report.time)) / HOUR_MS;
  if (!(ageHours <= MAX_REPORT_AGE_HOURS && ageHours >= -1))
    throw refuse(
      `the usage report is not from the last ${MAX_REPORT_AGE_HOURS} hours`,
      'Have the program write a new usage report, and check the clock.',
    );
  const counts = Object.entries(report.records)
    .filter(([, records]) => records > 0)
    .map(([version, records]) => ({ version: Number(version), records }));
  const unexplained = counts
    .filter(({ version }) => !numbers.includes(version))
    .reduce((sum, { records }) => sum + records, report.unreadable);
  if (unexplained > 0)
    throw refuse(
      `the database has ${formatCount(unexplained, 'record', 'records')} of no version in this keyring`,
      'Find out whether the records are damaged, or the keyring was restored from an outdated backup.',
    );
  if (counts.length === 0)
    throw refuse(
      'the usage report counts no record at all',
      'Check that the program opened its real database. If that is empty, seal one record.',
    );
  const inUse = counts.find(({ version }) => doomed.includes(version));
  if (inUse !== undefined)
    throw refuse(
      `version ${inUse.version} still seals ${formatCount(inUse.records, 'record', 'records')}`,
      'Have the program reseal them, and write a new usage report.',
    );
  // An imported key seals no record, so a count of sealed records does not show whether a program uses it.
  const uncounted = live.find(
    ({ version, imported }) => imported && doomed.includes(version) && report.records[version] === undefined,
  );
  if (uncounted !== undefined)
    throw refuse(
      `the usage report says nothing about the imported version ${uncounted.version}`,
      `If no program needs that key any more, add "${uncounted.version}": 0 to the report's records.`,
    );
}
