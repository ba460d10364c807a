import { diffLines, fieldMatchesReadBack } from '../../core/documents/diff.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { flattenMountConfig, readBackApiPath } from './apply-vault-api-writes.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { summarisePemCertificates } from './summarise-certificates.ts';
import { findMissingPlanPrerequisite } from './check-required-mounts.ts';
import {
  type RootTokenPlanAction,
  formatPlanActionTitle,
  type RootTokenPlan,
} from '../../ceremony-protocol/scripts/root-token-plan-schema.ts';
import { type PreflightFinding, passedCheck } from '../preflight/findings.ts';

const MAX_LINE_CHARS = 200;
const MAX_DIFF_LINES = 80;

type PathState =
  | { readonly kind: 'there'; readonly fields: Readonly<Record<string, unknown>> }
  | { readonly kind: 'absent' | 'unreadable' };

/**
 * Compares the plan with the live server, without changing anything. The findings are shown before any share is
 * submitted, and by `check --live`. A path that the ceremony token cannot read is reported as such.
 * @param isDone identifies finished actions, which are not compared.
 */
export async function diffPlanAgainstServer(
  session: PeerSession,
  plan: RootTokenPlan,
  isDone: (index: number) => boolean = () => false,
): Promise<readonly PreflightFinding[]> {
  const findings: PreflightFinding[] = [];
  for (const [index, one] of plan.entries()) {
    if (isDone(index)) {
      findings.push(passedCheck('plan', sanitiseLine(`${formatPlanActionTitle(one, index)}: already applied`)));
      continue;
    }
    const current = await readPathState(session, one);
    const isWrittenEarlier = plan.slice(0, index).some(({ action, path }) => action === 'write' && path === one.path);
    const problem =
      (await findMissingPlanPrerequisite(session, plan, index)) ??
      (isWrittenEarlier ? undefined : findConflict(one, current));
    const ok = problem === undefined;
    const [summary = '', ...lines] = describeAction(one, current);
    const headline = problem ?? summary;
    const title = `${formatPlanActionTitle(one, index)}: ${headline}`;
    findings.push({
      code: 'plan',
      severity: ok ? 'ok' : 'error',
      message: sanitiseLine(title),
      ...(ok
        ? {}
        : {
            fix: 'This planned root token action would fail after the shares were submitted. Correct the plan in the ceremony script, or the server.',
          }),
    });
    for (const line of lines) findings.push(passedCheck('plan', sanitiseLine(`    ${line}`)));
  }
  return findings;
}

/** Returns the reason why an action must fail, given the path's current state, or undefined. */
function findConflict(action: RootTokenPlanAction, current: PathState): string | undefined {
  if (action.action === 'read' && action.expect !== undefined) {
    if (current.kind === 'absent') return 'expected, but does not exist';
    if (current.kind === 'there' && !hasExpectedFields(action.expect, current.fields))
      return 'exists, but differs from the expected values';
  }
  const enablesMount = action.action === 'write' && /^sys\/(auth|mounts|audit)\/(?!.*\/tune$)/.test(action.path);
  if (!enablesMount || current.kind !== 'there') return undefined;
  const different = Object.entries(action.data).flatMap(([key, value]) =>
    key in current.fields && !fieldMatchesReadBack(key, value, current.fields) ? [key] : [],
  );
  return different.length === 0
    ? undefined
    : `already enabled with a different ${different.join(', ')}: the path is in use`;
}

/** Reports whether `fields` contains all the expected values. Extra fields are ignored. */
export function hasExpectedFields(
  expected: Readonly<Record<string, unknown>>,
  fields: Readonly<Record<string, unknown>>,
): boolean {
  return Object.entries(expected).every(([key, value]) => key in fields && fieldMatchesReadBack(key, value, fields));
}

async function readPathState(session: PeerSession, { action, path }: RootTokenPlanAction): Promise<PathState> {
  if (action === 'replace-secret-id') return { kind: 'unreadable' };
  try {
    const data = await readBackApiPath(session, path);
    if (data === null || data === undefined) return { kind: 'absent' };
    if (typeof data !== 'object' || Array.isArray(data)) return { kind: 'unreadable' };
    return { kind: 'there', fields: flattenMountConfig(data as Readonly<Record<string, unknown>>) };
  } catch (error) {
    if (isQuorateError(error, 'denied') || isQuorateError(error, 'server-error')) return { kind: 'unreadable' };
    throw error;
  }
}

function describeAction(action: RootTokenPlanAction, current: PathState): readonly string[] {
  if (action.action === 'replace-secret-id')
    return ["destroys the role's SecretIDs and tokens", `+ a new SecretID in ${action['secret-id-file']}`];
  const state =
    current.kind === 'there' ? 'exists' : current.kind === 'absent' ? 'does not exist' : 'cannot be read in advance';
  if (action.action === 'delete') return [current.kind === 'there' ? 'exists, will be deleted' : state];
  if (action.action === 'read') {
    if (current.kind !== 'there') return [state];
    if (action.expect === undefined) return [`exists (${Object.keys(current.fields).sort().join(', ')})`];
    return [
      hasExpectedFields(action.expect, current.fields)
        ? 'exists, as expected'
        : 'exists, but differs from the expected values',
    ];
  }
  if (current.kind !== 'there') {
    const addedLines = Object.entries(action.data).flatMap(([key, value]) => formatAddedField(key, value));
    return [current.kind === 'absent' ? 'new' : state, ...truncateLines(addedLines)];
  }
  const different = Object.entries(action.data).filter(
    ([key, value]) => !fieldMatchesReadBack(key, value, current.fields),
  );
  if (different.length === 0) return ['no change'];
  const mayShow = mayShowValues(action.path);
  return [
    `changes ${different.map(([key]) => key).join(', ')}`,
    ...truncateLines(different.flatMap(([key, value]) => formatChangedField(key, value, current.fields, mayShow))),
  ];
}

function formatChangedField(
  key: string,
  value: unknown,
  fields: Readonly<Record<string, unknown>>,
  mayShow: boolean,
): readonly string[] {
  if (!(key in fields)) return formatAddedField(key, value);
  if (!mayShow) return [`- ${key}: (current value not shown)`, ...formatAddedField(key, value)];
  const before = formatValue(fields[key]);
  const after = formatValue(value);
  if (!before.includes('\n') && !after.includes('\n')) return [`- ${key}: ${before}`, `+ ${key}: ${after}`];
  return diffLines(before, after);
}

function formatAddedField(key: string, value: unknown): readonly string[] {
  const [first = '', ...rest] = formatValue(value).trimEnd().split('\n');
  return rest.length === 0 ? [`+ ${key}: ${first}`] : [`+ ${key}:`, ...[first, ...rest].map((line) => `+   ${line}`)];
}

/** Reports whether current values at `path` may be shown: server settings may, data in secrets engines may not. */
function mayShowValues(path: string): boolean {
  return /^(sys|auth|identity)\//.test(path);
}

function formatValue(value: unknown): string {
  return typeof value === 'string' ? summarisePemCertificates(value) : JSON.stringify(value);
}

function truncateLines(lines: readonly string[]): readonly string[] {
  if (lines.length <= MAX_DIFF_LINES) return lines;
  return [...lines.slice(0, MAX_DIFF_LINES), `... and ${lines.length - MAX_DIFF_LINES} more lines`];
}

/**
 * Sanitises a line for the record and the terminal: removes control characters, hides secrets and limits its length.
 */
function sanitiseLine(line: string): string {
  const clean = line.replaceAll(/[\p{Cc}\p{Cf}\p{Cs}\u2028\u2029]+/gu, ' ');
  if (mayContainSecret(clean))
    return `${clean.slice(0, 6).trimEnd()} [a line that looks like a secret is not shown]`.replace(
      /^\s*(?=\[)/,
      '    ',
    );
  return clean.length > MAX_LINE_CHARS ? `${clean.slice(0, MAX_LINE_CHARS - 1)}…` : clean;
}
