import { dirname, join, resolve } from 'node:path';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { ClusterSelection, ConnectedCluster } from '../../cli/connect-cluster.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import type { Config } from '../../config/config.ts';
import type { AuditWatchConfig } from '../../config/audit-watch.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { withFileLock } from '../../core/files/file-lock.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { openAuditLogsFromArguments, STDIN_LOG_NAME } from '../../vault/audit/read.ts';
import { formatAlertJson, formatAlertEvent } from '../alert-format.ts';
import { AuditLogCanary } from '../audit-log-canary.ts';
import { DeferredFindingQueue, loadCeremonyRecordMatcher } from '../match-ceremony-records.ts';
import { findAlertExceptionsThatNeverMatch, findAlertRulesThatNeverMatch } from '../validate-rules-and-exceptions.ts';
import { createAlertExceptionMatcher } from '../alert-exceptions.ts';
import { ExpiringApiKeyRule } from '../expiring-api-keys.ts';
import { followAuditLogs } from '../follow/follow.ts';
import { openNamedPipe } from '../follow/log-stream.ts';
import { WatchMetrics } from '../metrics/metrics.ts';
import { parseMetricsAddress, serveMetrics } from '../metrics/serve.ts';
import { sanitiseLogText } from '../../core/sanitise-log-text.ts';
import { createWatchRules } from '../create-rules.ts';
import { RekeyPoller } from '../rekey-poller.ts';
import { createSealStatusMonitor } from '../seal-status-monitor.ts';
import { createApiKeyLister } from './list-api-keys.ts';
import { createAlertmanagerNotifier } from './alertmanager.ts';
import { explainBaseline } from './explain-baseline.ts';
import { buildWatchRuleContext } from './rule-settings-from-config.ts';
import { scanAuditLogsOnce } from './scan-logs-once.ts';

/**
 * `quorate watch`: monitors audit logs and alerts on suspicious activity, such as key operations outside a ceremony.
 */
export const command = defineCommand({
  arguments: [
    {
      name: 'FILE',
      variadic: true,
      optional: true,
      description:
        'audit logs, also in container runtime or syslog format; - for standard input (default: the logs in quorate.yaml)',
    },
  ],
  options: {
    once: { description: 'evaluate the existing log entries and exit' },
    since: { value: 'TIME', description: 'with --once: start at this time: 24h, 7d, 2026-12-24, 2026-12-24T08:00:00Z' },
    state: { value: 'FILE', description: 'the state file (default: watch.json in the state folder)' },
    explain: { description: 'show the usage baseline of all identities, or of those given as arguments, and exit' },
    metrics: { value: 'ADDRESS', description: 'serve Prometheus metrics here, such as 127.0.0.1:9105 (default: off)' },
    ...clusterOptions,
    login: { ...loginOption.login, description: `to check API key expiry: ${loginOption.login.description}` },
  },
  examples: [
    { command: 'quorate watch /var/log/openbao/audit.log', text: 'follow a log, and print each alert as it is raised' },
    {
      command: 'quorate watch --once /var/log/openbao/audit.log*',
      text: 'check existing and rotated logs; exits 5 if there is an alert',
    },
    { command: 'quorate watch --once --since 24h --format json -', text: 'read standard input, and print JSON' },
    { command: 'quorate watch -', text: 'follow a pipe, as from kubectl logs -f or journalctl -f' },
  ],
  async run(context, values, args) {
    const config = await context.config();
    const settings: AuditWatchConfig = config?.watch ?? {
      ...{ logs: [], exceptions: [], rules: [] },
      'false-alarms-a-month': 1,
    };
    const { warn } = context.output;
    const deadRules: string[] = [];
    const reportDeadRule = (problem: string): void => {
      deadRules.push(problem);
      warn(sanitiseLogText(problem));
    };
    findAlertRulesThatNeverMatch(settings.rules).forEach(reportDeadRule);
    for (const problem of findAlertExceptionsThatNeverMatch(settings)) warn(problem);
    const watcherOptions = {
      rules: createWatchRules(buildWatchRuleContext(config), settings, reportDeadRule),
      isExpected: createAlertExceptionMatcher(settings.exceptions),
    };
    if (values.explain === true) {
      return explainBaseline(
        context,
        args,
        await resolveStateFile(context, values.state),
        settings['false-alarms-a-month'],
      );
    }
    const files = args.length > 0 ? args : settings.logs;
    if (files.length === 0) {
      throw new QuorateError('usage', 'no audit log was specified', {
        hint: 'Pass the audit log files, or list them in quorate.yaml under watch: logs.',
      });
    }
    const { manual } = settings;
    if (values.once === true) {
      if (values.state !== undefined) throw new QuorateError('usage', '--state cannot be combined with --once');
      const exit = await scanAuditLogsOnce(context, files, watcherOptions, {
        since: values.since,
        manual,
        records: config?.records,
      });
      return deadRules.length > 0 ? EXIT.unverified : exit;
    }
    if (values.since !== undefined) throw new QuorateError('usage', '--since needs --once');
    const { output, signal } = context;
    const cluster = await connectWatchedCluster(context, config, {
      ...values,
      ...omitUndefined({ auth: settings.auth }),
    });
    const peers = cluster?.peers ?? [];
    const hasLogin = values.login !== undefined || settings.auth !== undefined;
    const expiringKeyRule =
      hasLogin && cluster !== undefined ? new ExpiringApiKeyRule(createApiKeyLister(context, cluster)) : undefined;
    const alertmanager = await createAlertmanagerNotifier(settings, context);
    const stateFile = await resolveStateFile(context, values.state);
    const logs = openAuditLogsFromArguments(files, context).map(({ name: log }) => {
      const stream = log === STDIN_LOG_NAME ? context.stdin : openNamedPipe(log);
      // An open pipe would keep the process alive.
      context.atEnd(() => stream?.destroy());
      return { log, ...omitUndefined({ stream }) };
    });
    const watched = [...logs.map(({ log }) => log), ...peers.map(({ name }) => name)];
    output.say(`Watching ${watched.join(', ')}`);
    if (expiringKeyRule === undefined)
      output.say('Not checking API key expiry: to enable that, set watch: auth in quorate.yaml');
    const warnUnwatched = (name: string): void => {
      output.warn(`the audit log of ${name} is not among the watched logs: requests that it serves are not monitored`);
    };
    const canary = peers.length === 0 ? undefined : new AuditLogCanary(peers, signal, warnUnwatched);
    const rekeys = new RekeyPoller(signal, (name) => {
      output.warn(`cannot poll ${name} for rekey operations: also pass its server log, which records them`);
    });
    const metrics = new WatchMetrics(watcherOptions.rules.spike, Date.now, expiringKeyRule);
    const metricsServer =
      values.metrics === undefined
        ? undefined
        : await serveMetrics(parseMetricsAddress(values.metrics), () => metrics.text);
    const { records } = config ?? {};
    const ceremonies = records === undefined ? undefined : await loadCeremonyRecordMatcher(records, warn);
    const deferredFindings = ceremonies === undefined ? undefined : new DeferredFindingQueue(ceremonies);
    const busy = (): QuorateError =>
      new QuorateError('usage', `another quorate watch process is using ${stateFile}`, {
        hint: 'Give each process a separate --state FILE.',
      });
    const outcome = await withFileLock(`${stateFile}.lock`, { patience: 5000, busy }, () =>
      followAuditLogs({
        ...watcherOptions,
        rules: {
          ...watcherOptions.rules,
          ...omitUndefined({ canary, 'ceremonies': deferredFindings, 'expiring-key': expiringKeyRule }),
          metrics,
        },
        ...(deferredFindings === undefined ? {} : { isRecorded: deferredFindings.takes }),
        logs,
        stateFile,
        warn: (message) => {
          output.warn(message);
        },
        signal,
        beside: [
          ...[metrics, deferredFindings, expiringKeyRule, alertmanager].flatMap((one) => one?.beside ?? []),
          ...(canary === undefined
            ? []
            : [createSealStatusMonitor(peers, signal, rekeys, ceremonies), rekeys.beside, canary.beside]),
        ],
        tell: (alert) => {
          output.event(formatAlertJson(alert, manual), () => formatAlertEvent(alert, output.paint));
          alertmanager?.add(alert);
          metrics.tell(alert);
        },
      }),
    ).finally(() => metricsServer?.close());
    return outcome === 'ended' ? EXIT.unverified : EXIT.done;
  },
});

/** Connects to the cluster whose servers are also polled. Returns undefined if none is configured. */
async function connectWatchedCluster(
  context: CommandContext,
  config: Config | undefined,
  selection: ClusterSelection,
): Promise<ConnectedCluster | undefined> {
  const { env } = context;
  const hasAddress = selection.address !== undefined || (env['BAO_ADDR'] ?? env['VAULT_ADDR']) !== undefined;
  return config === undefined && !hasAddress ? undefined : context.cluster(selection);
}

/** Returns the state file: `--state`, else in systemd's StateDirectory, else in the user's XDG state folder. */
async function resolveStateFile({ env, cwd }: CommandContext, stateOption: string | undefined): Promise<string> {
  if (stateOption !== undefined) return resolve(cwd, stateOption);
  const home = env['XDG_STATE_HOME'] ?? join(env['HOME'] ?? cwd, '.local/state');
  const file = join(env['STATE_DIRECTORY'] ?? join(home, 'quorate'), 'watch.json');
  await ensurePrivateFolder(dirname(file));
  return file;
}
