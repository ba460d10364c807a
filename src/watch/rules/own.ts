import type { OwnRule } from '../../config/watch.ts';
import { type AuditEntry, pathInMount } from '../../vault/audit/entry.ts';
import { compilePaths } from '../path-pattern.ts';
import { type Advice, alike, describeRequest, findingOf, fullPath, isWrite, mountPath, type Rule } from '../rule.ts';
import { createChangeSubjects } from './change-subjects.ts';

/**
 * A rule of `quorate.yaml`, which reports the requests for some paths.
 * @param warn called once if the log shows that the rule names a KV secret as `vault kv` does, and so misses it.
 */
export function ownRule(
  { name, severity, paths, operations, why, next }: OwnRule,
  warn: (problem: string) => void = () => undefined,
): Rule {
  const advice: Advice = { rule: name, severity, why, next, quiet: 3600 };
  const pattern = compilePaths(paths);
  const subjectFor = createChangeSubjects();
  let hasWarned = false;
  return {
    see(entry, at, report) {
      const { operation } = entry.request;
      const path = fullPath(entry);
      if (!(operations?.some((one) => one === operation) ?? true)) return;
      if (pattern.test(path)) {
        const subject = isWrite(entry) ? subjectFor(entry) : alike(entry, path);
        report(findingOf(advice, entry, at, { subject, what: describeRequest(entry) }));
        return;
      }
      const [mount, secret] = hasWarned ? [] : splitKvPath(entry);
      if (mount === undefined || !pattern.test(`${mount}${secret}`)) return;
      hasWarned = true;
      warn(
        `the rule ${name} does not match the intended secrets: in a KV version 2 engine their paths start with ${mount}data/`,
      );
    },
  };
}

/** Splits the path of a KV secret of version 2 around its `data/`. */
function splitKvPath(entry: AuditEntry): readonly [mount: string, secret: string] | readonly [] {
  const relative = entry.request.mount_type === 'kv' ? pathInMount(entry) : '';
  return relative.startsWith('data/') ? [mountPath(entry), relative.slice('data/'.length)] : [];
}
