import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import { parseDurationOption, formatDuration } from '../../core/duration.ts';
import { EXIT } from '../../core/errors.ts';
import { formatCount, formatTableToWidth } from '../../core/text-layout.ts';
import { sanitiseLogText } from '../../core/sanitise-log-text.ts';
import { evaluateRotationDue, type SecretMetadata, type SecretRotationStatus } from '../rotation-schedule.ts';
import { type SecretMetadataScan, scanSecretMetadata } from '../scan-metadata.ts';

/**
 * `quorate secrets due`: lists the KV secrets that are due for rotation, reading only metadata. Exits with 5 if there
 * are any.
 */
export const command = defineCommand({
  arguments: [
    {
      name: 'PATH',
      optional: true,
      variadic: true,
      description: 'a KV mount, a folder (secret/team/) or a secret (default: all KV mounts that the token can see)',
    },
  ],
  options: {
    'every': {
      value: 'TIME',
      description: 'rotation interval for secrets without rotate-every metadata, such as 90d',
    },
    'within': { value: 'TIME', description: 'also report secrets due for rotation within this time (exit 5)' },
    'require-owner': { description: 'also report secrets without owner metadata (exit 5)' },
    'all': { description: 'list every secret' },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    { command: 'quorate secrets due secret', text: 'for a nightly job: exit 5 if a secret has to be rotated' },
    {
      command: 'quorate secrets due secret/team/ --every 90d --within 14d --require-owner',
      text: 'checks one KV folder for secrets due for rotation within two weeks',
    },
  ],
  async run(context, values, paths) {
    const every = parseOptionalSeconds('every', values.every);
    const within = parseOptionalSeconds('within', values.within) ?? 0;
    const { session } = await logInToCluster(context, values, { unchecked: true });
    // Use the server's clock, which dated the secrets. It reports whole seconds, so round up.
    const { serverTime = Date.now() } = await session.peer.health({ signal: context.signal });
    const now = serverTime + 1000;
    const scan = await context.output.progress('reading the metadata', (update) =>
      scanSecretMetadata(session, paths, {
        ...{ signal: context.signal, now },
        progress: (count) => {
          if (count % 1000 === 0) update(`${count} secrets`);
        },
      }),
    );
    const evaluated = scan.secrets.map((secret) => ({
      secret,
      ...evaluateRotationDue(secret, { now, defaultIntervalSeconds: every, warningWindowSeconds: within }),
    }));
    const needsAction = ({ secret, state }: EvaluatedSecret): boolean =>
      ACTION_REQUIRED_STATES.has(state) || (values['require-owner'] === true && secret.owner === undefined);
    const actionRequired = evaluated.filter(needsAction);
    const rows = values.all === true ? evaluated : actionRequired;
    const jsonRows = rows.map(({ secret, state, due }) => ({
      path: secret.path,
      owner: secret.owner ?? null,
      state,
      version: secret.version,
      written: toIsoString(secret.written),
      rotateEvery: secret.rotateEvery ?? values.every ?? null,
      due: due === undefined ? null : toIsoString(due),
    }));
    const { unread } = scan;
    context.output.result({ secrets: jsonRows, unread, examined: evaluated.length }, (width) =>
      rows.length === 0 ? [] : formatTableToWidth(...buildTable(context, rows, now), width),
    );
    summarise(context, evaluated, actionRequired.length, scan);
    return actionRequired.length + unread.length === 0 ? EXIT.done : EXIT.unverified;
  },
});

interface EvaluatedSecret {
  readonly secret: SecretMetadata;
  readonly state: SecretRotationStatus;
  readonly due: number | undefined;
}

const ACTION_REQUIRED_STATES: ReadonlySet<SecretRotationStatus> = new Set(['due', 'soon', 'unclear']);
/** The maximum number of unchecked paths to print. The JSON result lists them all. */
const MAX_LISTED_PATHS = 20;

function buildTable(
  { output: { paint } }: CommandContext,
  rows: readonly EvaluatedSecret[],
  now: number,
): [readonly (readonly string[])[], readonly string[]] {
  const formatDistance = (time: number): string => formatDuration(Math.abs(now - time) / 1000);
  const formatState = ({ state, due, secret }: EvaluatedSecret): string => {
    if (state === 'unscheduled') return 'no rotate-every';
    if (due === undefined) return paint.bad(`invalid rotate-every: ${sanitiseLogText(secret.rotateEvery ?? '')}`);
    return state === 'due' ? paint.bad(`overdue by ${formatDistance(due)}`) : `due in ${formatDistance(due)}`;
  };
  const lines = rows.map((row) => [
    sanitiseLogText(row.secret.path),
    row.secret.owner === undefined ? paint.warn('none') : sanitiseLogText(row.secret.owner),
    formatState(row),
    `${formatDistance(row.secret.written)} ago`,
  ]);
  return [lines, ['secret', 'owner', 'state', 'written']];
}

function summarise(
  { output }: CommandContext,
  evaluated: readonly EvaluatedSecret[],
  actionCount: number,
  { unread }: SecretMetadataScan,
): void {
  for (const { path, why } of unread.slice(0, MAX_LISTED_PATHS))
    output.warn(`not checked: ${sanitiseLogText(path)} (${why})`);
  if (unread.length > MAX_LISTED_PATHS)
    output.warn(`not checked: ${unread.length - MAX_LISTED_PATHS} more; use --format json to list them`);
  if (unread.some(({ why }) => why === 'denied'))
    output.say('The token needs the list and read capabilities on the metadata, such as secret/metadata/*.');
  const unscheduled = evaluated.filter(({ state }) => state === 'unscheduled').length;
  const unscheduledNote =
    unscheduled === 0 ? '' : `; ${unscheduled} without rotate-every metadata (check with --every, list with --all)`;
  output.say(
    `${formatCount(evaluated.length, 'secret', 'secrets')} checked; ${actionCount} to rotate or correct${unscheduledNote}`,
  );
}

/** @throws QuorateError `usage`. */
function parseOptionalSeconds(name: string, text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseDurationOption(name, text, '90d or 12h');
}

const toIsoString = (time: number): string => new Date(time).toISOString();
