import * as v from 'valibot';
import { parseAuditedRequest, classifyKeyOperationPath } from '../../record/audit/requests-in-audit-log.ts';
import { LruMap } from '../lru-map.ts';
import {
  type AlertRuleTemplate,
  buildAlertDeduplicationKey,
  createFindingFromEntry,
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

/** Keyring rotation needs no shares, but should still happen in a ceremony. */
const KEYRING = /^sys\/rotate(?:\/keyring)?$/;
/**
 * The steps of an operation that takes shares. `init` or `attempt` starts it; servers run one of each kind at a time.
 */
const STEP = /\/(?:(init|attempt)|update|verify)$/;

const MAX_TRACKED_OPERATIONS = 100;

/** Detects key operations and seals, with one alert per operation that takes shares. */
export function createUnrecordedKeyOperationRule(): WatchRule {
  /** The start time of the last operation of each kind. */
  const startTimes = new LruMap(MAX_TRACKED_OPERATIONS, v.string());
  return {
    see(entry, at, report) {
      const { path, namespace, operation: requestOperation } = entry.request;
      if (!isWriteRequest(entry)) return;
      const operation = classifyKeyOperationPath(path) ?? (KEYRING.test(path) ? 'rotation of the keyring' : undefined);
      if (operation === undefined) return;
      const refused = parseAuditedRequest(entry)?.refused ?? false;
      const kind = `${namespace?.path ?? ''} ${operation}`.trim();
      const step = STEP.exec(path);
      if (step?.[1] !== undefined && requestOperation !== 'delete' && !refused) startTimes.set(kind, entry.time);
      // Group by operation, not by client: each custodian, and the operator who cancels, has a different identity.
      const subject =
        step === null || refused
          ? buildAlertDeduplicationKey(entry, kind)
          : `${kind} ${startTimes.get(kind, () => '')}`.trim();
      const what = `${operation}: ${requestOperation} ${path}${refused ? ', which was refused' : ''}`;
      report(createFindingFromEntry(ADVICE, entry, at, { subject, what, labels: { operation } }));
    },
    ...startTimes.memory,
  };
}
