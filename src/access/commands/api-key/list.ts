import { clusterOptions, loginOption } from '../../../cli/cluster-options.ts';
import { defineCommand } from '../../../cli/command.ts';
import { logInToCluster } from '../../../cli/log-in.ts';
import { formatDuration } from '../../../core/duration.ts';
import { EXIT, QuorateError } from '../../../core/errors.ts';
import { formatTableToWidth, formatUtcMinute } from '../../../core/text-layout.ts';
import {
  describeLogsWithoutAuditEntries,
  type AuditLogSummary,
  openAuditLogsFromArguments,
  UNREADABLE_LOG_HINT,
} from '../../../vault/audit/read.ts';
import { type ApiKey, filterExpiringApiKeys, listReplacedApiKeysToRevoke, type AuthRoleRef } from '../../secret-ids.ts';
import { openApiKeyClientsForAllRoles, openApiKeyClientForRole } from '../../open-api-key-client.ts';
import type { ApiKeyManager } from '../../api-key-client-interface.ts';
import { isApiKeyUnusedInAuditLogs, readApiKeyUsage, type ApiKeyLastUse } from '../../api-key-last-use.ts';
import { apiKeyToJson, authMountOption, parseAuthRole } from './options.ts';

const DEFAULT_EXPIRY_WARNING_DAYS = 14;

/** `quorate access key list`: lists API keys and their owners; exits 5 if a key is about to expire. */
export const command = defineCommand({
  arguments: [
    {
      name: 'ROLE',
      optional: true,
      variadic: true,
      description: 'list only the API keys of these roles (default: all)',
    },
  ],
  options: {
    'days': {
      value: 'N',
      description: `exit 5 if an API key expires within N days (default: ${DEFAULT_EXPIRY_WARNING_DAYS})`,
    },
    'audit-log': {
      value: 'FILE',
      repeat: true,
      description: "a cluster server's audit log, to show when each key was last used; repeatable",
    },
    ...authMountOption,
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    { command: 'quorate access key list ci', text: 'for a nightly job: exit 5 if an API key has to be rotated' },
    {
      command: 'quorate access key list --days 30 --audit-log /var/log/openbao/audit.log',
      text: 'lists the API keys of all roles, with the time and address of last use',
    },
  ],
  async run(context, values, names) {
    const days = values.days === undefined ? DEFAULT_EXPIRY_WARNING_DAYS : Number(values.days);
    if (!/^[0-9]{1,4}$/.test(values.days ?? '0')) throw new QuorateError('usage', '--days takes a number of days');
    for (const name of names) parseAuthRole(name, values.mount);
    const files = openAuditLogsFromArguments(values['audit-log'] ?? [], context);
    const usage = await context.output.progress(
      'reading the audit logs',
      () => readApiKeyUsage(files, context.signal),
      {
        terminalOnly: true,
      },
    );
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const clients: ApiKeyManager[] = [];
    for (const name of names) clients.push(await openApiKeyClientForRole(session, name, values.mount));
    if (names.length === 0) {
      const { warn } = context.output;
      clients.push(...(await openApiKeyClientsForAllRoles(session, values.mount, warn)));
    }
    const rows: {
      readonly at: AuthRoleRef;
      readonly key: ApiKey;
      readonly state: State;
      readonly use: ApiKeyLastUse | null;
    }[] = [];
    for (const one of clients) {
      const { at } = one;
      const { networks } = one.role;
      const keys = (await one.list()).map((key) => (key.networks.length > 0 ? key : { ...key, networks }));
      const [expiring, keysToRevoke] = [filterExpiringApiKeys(keys, days), listReplacedApiKeysToRevoke(keys)];
      const replacedAccessors = new Set(keys.map(({ replaces }) => replaces));
      for (const key of keys) {
        const isReplaced = replacedAccessors.has(key.accessor);
        const state = keysToRevoke.includes(key)
          ? 'to revoke'
          : isReplaced
            ? 'replaced'
            : expiring.includes(key)
              ? 'expires'
              : 'good';
        const serverLastUse = key.used === undefined ? null : { at: key.used, from: undefined };
        rows.push({ at, key, state, use: usage.lastUses.get(key.id ?? '') ?? serverLastUse });
      }
    }
    const { paint } = context.output;
    const now = Date.now();
    const formatAge = (time: number): string => `${formatDuration((now - time) / 1000)} ago`;
    const describeUnused = (key: ApiKey): string =>
      isApiKeyUnusedInAuditLogs(key, usage) ? 'not in the log' : 'unknown';
    const keysJson = rows.map(({ at, key, state, use }) => ({
      ...apiKeyToJson(at, key),
      state,
      lastUse: use === null ? null : { at: new Date(use.at).toISOString(), from: use.from ?? null },
      absentFromLogs: use === null && isApiKeyUnusedInAuditLogs(key, usage),
    }));
    context.output.result({ keys: keysJson, days, logs: usage.logs }, (width) => {
      if (rows.length === 0) return ['There are no keys.'];
      const lines = rows.map(({ at, key, state, use }) => [
        at.role,
        key.holder ?? 'unknown',
        state === 'good' ? paint.good(state) : paint.bad(state),
        formatAge(key.created),
        key.expires === undefined ? 'never' : `in ${formatDuration((key.expires - now) / 1000)}`,
        key.networks.length === 0 ? paint.bad('any') : key.networks.join(' '),
        use === null ? describeUnused(key) : `${formatAge(use.at)}${use.from === undefined ? '' : `, ${use.from}`}`,
        key.accessor,
      ]);
      const header = ['role', 'holder', 'state', 'issued', 'expires', 'networks', 'last use', 'key'];
      return formatTableToWidth(lines, header, width);
    });
    const { gaps, logs } = usage;
    if (logs.length > 0) context.output.say(describeSpan(logs));
    for (const line of describeLogsWithoutAuditEntries(logs)) context.output.say(line);
    if (gaps.length > 0)
      context.output.warn(
        `the last-use times may be incomplete: ${gaps.join('. ')}. ${UNREADABLE_LOG_HINT} Pass all rotated audit log files.`,
      );
    if (logs.length > 0 && rows.some(({ key }) => key.id === undefined)) {
      context.output.warn('audit logs cannot show the use of API keys that quorate did not issue');
    }
    const needsAction = rows.some(({ state }) => state === 'expires' || state === 'to revoke');
    return needsAction || gaps.length > 0 ? EXIT.unverified : EXIT.done;
  },
});

type State = 'good' | 'expires' | 'replaced' | 'to revoke';

function describeSpan(logs: readonly AuditLogSummary[]): string {
  const times = logs
    .flatMap(({ from, to }) => [from ?? [], to ?? []].flat())
    .sort((a, b) => Date.parse(a) - Date.parse(b));
  const [first, last] = [times[0], times.at(-1)];
  return first === undefined || last === undefined
    ? 'The logs contain no timestamped entries.'
    : `The logs cover ${formatUtcMinute(first)} to ${formatUtcMinute(last)} UTC.`;
}
