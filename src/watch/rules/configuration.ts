import { isRefused } from '../../vault/audit/entry.ts';
import type { Severity } from '../finding.ts';
import { type Advice, describeRequest, findingOf, fullPath, type Rule } from '../rule.ts';
import type { Change } from './api-table.ts';
import { createChangeSubjects } from './change-subjects.ts';
import { classify } from './classify.ts';

const ADVICE: Advice = {
  rule: 'configuration',
  severity: 'warning',
  why: 'Policies, auth methods, roles, keys and plugins control access. An attacker who changes them can gain any access.',
  next: 'Find out who made the change, and compare the server with the reviewed files.',
  quiet: 3600,
};

const SEVERITIES: Readonly<Record<string, Severity>> = {
  audit: 'critical',
  plugin: 'critical',
  policy: 'warning',
  login: 'warning',
  mount: 'warning',
  server: 'warning',
  engine: 'warning',
  role: 'warning',
  key: 'warning',
} satisfies Record<Change, Severity>;

/**
 * Reports changes of the configuration, and refused attempts to change auditing.
 * @param findWriter returns the command that is known to write a path, such as `quorate shares setup`.
 */
export function configuration(findWriter: (path: string) => string | undefined = () => undefined): Rule {
  const subjectFor = createChangeSubjects();
  return {
    see(entry, at, report) {
      const change = classify(entry);
      const severity = SEVERITIES[change];
      // The server tests a new audit device with a request that has no address.
      if (severity === undefined || entry.request.remote_address === undefined) return;
      if (isRefused(entry) && change !== 'audit') return;
      const writer = findWriter(fullPath(entry));
      const request = describeRequest(entry, writer === undefined ? '' : `, as ${writer} does`);
      const what = isRefused(entry) ? `attempt to change auditing: ${request}` : `${change} changed: ${request}`;
      report(findingOf(ADVICE, entry, at, { subject: subjectFor(entry), severity, what, labels: { change } }));
    },
  };
}
