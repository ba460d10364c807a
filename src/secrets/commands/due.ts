import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { Context } from '../../cli/context.ts';
import { logIn } from '../../cli/log-in.ts';
import { durationOption, showDuration } from '../../core/duration.ts';
import { EXIT } from '../../core/errors.ts';
import { counted, fittedTable } from '../../core/layout.ts';
import { printable } from '../../watch/printable.ts';
import { judge, type KeptSecret, type State } from '../age.ts';
import { type Survey, survey } from '../survey.ts';

/** `quorate secrets due`: which secrets of KV stores are old, by their metadata alone; 5 where there is one. */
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
    'within': { value: 'TIME', description: 'also list, and exit 5 for, secrets due within this time' },
    'require-owner': { description: 'also list, and exit 5 for, secrets without an owner' },
    'all': { description: 'list every secret' },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    { command: 'quorate secrets due secret', text: 'for a nightly job: exit 5 if a secret has to be rotated' },
    {
      command: 'quorate secrets due secret/team/ --every 90d --within 14d --require-owner',
      text: 'checks one folder, looking two weeks ahead',
    },
  ],
  async run(context, values, paths) {
    const every = seconds('every', values.every);
    const within = seconds('within', values.within) ?? 0;
    const { session } = await logIn(context, values, { unchecked: true });
    // Its own clock has dated the secrets; it tells whole seconds, and the last one may be over.
    const { serverTime = Date.now() } = await session.peer.health({ signal: context.signal });
    const now = serverTime + 1000;
    const found = await context.output.progress('reading the metadata', (update) =>
      survey(session, paths, {
        ...{ signal: context.signal, now },
        progress: (count) => {
          if (count % 1000 === 0) update(`${count} secrets`);
        },
      }),
    );
    const judged = found.secrets.map((secret) => ({ secret, ...judge(secret, { now, every, within }) }));
    const isWanting = ({ secret, state }: Judged): boolean =>
      WANTING.has(state) || (values['require-owner'] === true && secret.owner === undefined);
    const wanting = judged.filter(isWanting);
    const rows = values.all === true ? judged : wanting;
    const shown = rows.map(({ secret, state, due }) => ({
      path: secret.path,
      owner: secret.owner ?? null,
      state,
      version: secret.version,
      written: dateOf(secret.written),
      rotateEvery: secret.rotateEvery ?? values.every ?? null,
      due: due === undefined ? null : dateOf(due),
    }));
    const { unread } = found;
    context.output.result({ secrets: shown, unread, examined: judged.length }, (width) =>
      rows.length === 0 ? [] : fittedTable(...tableOf(context, rows, now), width),
    );
    summarise(context, judged, wanting.length, found);
    return wanting.length + unread.length === 0 ? EXIT.done : EXIT.unverified;
  },
});

interface Judged {
  readonly secret: KeptSecret;
  readonly state: State;
  readonly due: number | undefined;
}

const WANTING: ReadonlySet<State> = new Set(['due', 'soon', 'unclear']);
/** So many paths are named on a screen; the result in JSON has them all. */
const MOST_NAMED = 20;

function tableOf(
  { output: { paint } }: Context,
  rows: readonly Judged[],
  now: number,
): [readonly (readonly string[])[], readonly string[]] {
  const span = (time: number): string => showDuration(Math.abs(now - time) / 1000);
  const stateOf = ({ state, due, secret }: Judged): string => {
    if (state === 'unscheduled') return 'no rotate-every';
    if (due === undefined) return paint.bad(`invalid rotate-every: ${printable(secret.rotateEvery ?? '')}`);
    return state === 'due' ? paint.bad(`overdue by ${span(due)}`) : `due in ${span(due)}`;
  };
  const lines = rows.map((row) => [
    printable(row.secret.path),
    row.secret.owner === undefined ? paint.warn('none') : printable(row.secret.owner),
    stateOf(row),
    `${span(row.secret.written)} ago`,
  ]);
  return [lines, ['secret', 'owner', 'state', 'written']];
}

function summarise({ output }: Context, judged: readonly Judged[], wanting: number, { unread }: Survey): void {
  for (const { path, why } of unread.slice(0, MOST_NAMED)) output.warn(`not checked: ${printable(path)} (${why})`);
  if (unread.length > MOST_NAMED)
    output.warn(`not checked: ${unread.length - MOST_NAMED} more; use --format json to list them`);
  if (unread.some(({ why }) => why === 'denied'))
    output.say('The token needs the list and read capabilities on the metadata, such as secret/metadata/*.');
  const unscheduled = judged.filter(({ state }) => state === 'unscheduled').length;
  const rest = unscheduled === 0 ? '' : `; ${unscheduled} without rotate-every (check with --every, list with --all)`;
  output.say(`${counted(judged.length, 'secret', 'secrets')} checked; ${wanting} to rotate or correct${rest}`);
}

/** @throws QuorateError `usage`. */
function seconds(name: string, text: string | undefined): number | undefined {
  return text === undefined ? undefined : durationOption(name, text, '90d or 12h');
}

const dateOf = (time: number): string => new Date(time).toISOString();
