import * as v from 'valibot';
import { parseAuditedRequest, classifyKeyOperationPath } from '../../ceremony/record/audit/requests-in-audit-log.ts';
import { LruMap } from '../lru-map.ts';
import {
  type AlertRuleTemplate,
  buildAlertDeduplicationKey,
  createRequestFinding,
  isWriteRequest,
  type WatchRule,
} from '../rule.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'quorum-operation',
  severity: 'critical',
  why: 'A rekey, root token generation, seal or similar key operation happened outside a recorded ceremony.',
  next: 'Find out who did this. If the operation requires shares and the custodians submitted none, cancel it, and rotate the shares.',
  quiet: 3600,
};

/** Who may do this alone does not need the shares of others, and it belongs into a ceremony all the same. */
const KEYRING = /^sys\/rotate(?:\/keyring)?$/;
/** The calls of an operation that takes shares. The first of them begins it, and servers have one of a kind at a time. */
const STEP = /\/(?:(init|attempt)|update|verify)$/;

const MAX_TRACKED_OPERATIONS = 100;

/** Somebody changes the keys, or seals the servers: one alert for each operation that takes shares. */
export function createUnrecordedKeyOperationRule(): WatchRule {
  /** When the last operation of each kind began. */
  const begun = new LruMap(MAX_TRACKED_OPERATIONS, v.string());
  return {
    see(entry, at, report) {
      const { path, namespace, operation: call } = entry.request;
      if (!isWriteRequest(entry)) return;
      const operation = classifyKeyOperationPath(path) ?? (KEYRING.test(path) ? 'rotation of the keyring' : undefined);
      if (operation === undefined) return;
      const refused = parseAuditedRequest(entry)?.refused ?? false;
      const kind = `${namespace?.path ?? ''} ${operation}`.trim();
      const step = STEP.exec(path);
      if (step?.[1] !== undefined && call !== 'delete' && !refused) begun.set(kind, entry.time);
      // Custodians log in as themselves, and who cancels an operation is somebody else again.
      const subject =
        step === null || refused
          ? buildAlertDeduplicationKey(entry, kind)
          : `${kind} ${begun.get(kind, () => '')}`.trim();
      const what = `${operation}: ${call} ${path}${refused ? ', which was refused' : ''}`;
      report(createRequestFinding(ADVICE, entry, at, { subject, what, labels: { operation } }));
    },
    ...begun.memory,
  };
}
