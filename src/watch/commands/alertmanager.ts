import { request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import type { CommandContext } from '../../cli/command-context.ts';
import type { AuditWatchConfig } from '../../config/audit-watch.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { readSecretFile, readTextFile } from '../../core/files/files.ts';
import { formatAlertJson } from '../alert-format.ts';
import type { Alert } from '../finding.ts';
import type { WatchBackgroundTask } from '../follow/follow.ts';

/** Alertmanager resolves an alert that is not resent within this time. */
const ALERT_TTL_MS = 300_000;
/** Interval at which open alerts are resent. */
const RESEND_INTERVAL_MS = 60_000;
const REQUEST_TIMEOUT_MS = 10_000;
/** Limits the resolved alerts that wait to be sent. */
const MAX_QUEUED_RESOLVED_ALERTS = 1000;

interface AlertmanagerNotifier {
  /** Makes the next run of `beside` send an opened or resolved alert immediately. */
  readonly add: (alert: Alert) => void;
  readonly beside: WatchBackgroundTask;
}

/**
 * Creates a notifier that sends open and resolved alerts to the Prometheus Alertmanager in `quorate.yaml` (API v2),
 * which groups and routes them. Returns undefined if none is configured.
 * @throws as files do.
 */
export async function createAlertmanagerNotifier(
  { alertmanager, manual }: AuditWatchConfig,
  { output }: CommandContext,
): Promise<AlertmanagerNotifier | undefined> {
  if (alertmanager === undefined) return undefined;
  const { address, 'ca': caFile, 'token-file': tokenFile } = alertmanager;
  const ca = caFile === undefined ? undefined : await readTextFile(caFile);
  const resolvedQueue: Alert[] = [];
  let [isDue, isHealthy, lastSentAt] = [true, true, -Infinity];
  const post = async (alerts: readonly object[]): Promise<void> => {
    const authorization = tokenFile === undefined ? {} : { Authorization: `Bearer ${await readToken(tokenFile)}` };
    const headers = { 'Content-Type': 'application/json', ...authorization };
    const options = { method: 'POST', headers, timeout: REQUEST_TIMEOUT_MS, ...omitUndefined({ ca }) };
    await send(new URL(`${address.replace(/\/$/, '')}/api/v2/alerts`), options, JSON.stringify(alerts));
  };
  return {
    add: (alert) => {
      isDue = true;
      if (alert.state === 'resolved' && resolvedQueue.length < MAX_QUEUED_RESOLVED_ALERTS) resolvedQueue.push(alert);
    },
    beside: async ({ open }, now) => {
      if (!isDue && now - lastSentAt < RESEND_INTERVAL_MS) return;
      const resolved = [...resolvedQueue];
      const alerts = [
        ...resolved.map((alert) => toJson(alert, now, manual)),
        ...open.map((alert) => toJson(alert, now + ALERT_TTL_MS, manual)),
      ];
      // Reset before sending, so that an alert added during the request triggers another one.
      isDue = false;
      try {
        if (alerts.length > 0) await post(alerts);
        lastSentAt = now;
        resolvedQueue.splice(0, resolved.length);
        if (!isHealthy) output.say(`Alertmanager at ${address} is accepting alerts again`);
        isHealthy = true;
      } catch (error) {
        isDue = true;
        // Warn only once, since the request is retried continually.
        if (isHealthy) output.warn(`cannot send alerts to ${address}: ${(error as Error).message}`);
        isHealthy = false;
      }
    },
  };
}

function toJson(alert: Alert, expiresAt: number, manual: string | undefined): object {
  const { id, rule, severity, what, who, from, why, next, runbook, first } = formatAlertJson(alert, manual);
  return {
    labels: { ...alert.finding.labels, alertname: rule, severity, id, job: 'quorate-watch' },
    annotations: {
      summary: what,
      description: `${String(why)} ${String(next)}`,
      runbook_url: runbook,
      ...omitUndefined({ who, from }),
    },
    startsAt: first,
    endsAt: new Date(expiresAt).toISOString(),
  };
}

/**
 * Sends the request.
 * @throws an Error with a printable message.
 */
function send(url: URL, options: object, body: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const request = (url.protocol === 'https:' ? requestHttps : requestHttp)(url, options, (reply) => {
      reply.resume();
      const { statusCode = 0 } = reply;
      if (statusCode >= 200 && statusCode < 300) resolve();
      else reject(new Error(`it responded with status ${statusCode}`));
    });
    request.on('timeout', () => request.destroy(new Error('it did not respond in time')));
    // Prefer the code: messages of TLS errors can contain data sent by the server.
    request.on('error', (error: NodeJS.ErrnoException) => {
      reject(new Error(error.code ?? error.message));
    });
    request.end(body);
  });
}

/** Reads the token for every request, because it may be rotated. */
async function readToken(file: string): Promise<string> {
  const token = await readSecretFile(file, { form: 'word' });
  try {
    return token.exposeText();
  } finally {
    token.wipe();
  }
}
