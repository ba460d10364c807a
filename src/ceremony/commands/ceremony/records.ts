import { defined } from '../../../core/defined.ts';
import type { Attempt } from '../../attempts.ts';
import { counted, minuteOf, shownPath } from '../../../core/layout.ts';
import { defineCommand } from '../../../cli/command.ts';

/** `quorate ceremony records`: what was begun here, how it ended, and how to go on with it. */
export const command = defineCommand({
  options: {
    records: { value: 'DIR', description: 'the records folder (default: from quorate.yaml, else ./records)' },
    unfinished: { description: 'list only ceremonies that can be resumed' },
    prune: { description: 'delete the records of attempts that changed nothing' },
  },
  examples: [
    { command: 'quorate ceremony records', text: 'newest first, with the command to resume each unfinished ceremony' },
    { command: 'quorate ceremony records --unfinished --format json', text: 'machine-readable output' },
  ],
  async run(context, values) {
    const [{ listAttempts, removeIfNothing }, { classifyUnseal }, { recordsFolder }] = await Promise.all([
      import('../../attempts.ts'),
      import('../../unseal/outcome.ts'),
      import('./conduct.ts'),
    ]);
    const folder = await recordsFolder(context, values.records);
    const kept: (Omit<Attempt, 'state'> & { readonly state: string })[] = [];
    let removed = 0;
    const attempts = await listAttempts(folder);
    for (const [index, attempt] of attempts.entries()) {
      const state = await classifyUnseal(attempt, attempts.slice(0, index));
      if (values.prune === true && (await removeIfNothing(attempt.folder))) removed += 1;
      else if (values.unfinished !== true || state === 'unfinished') kept.push({ ...attempt, state });
    }
    if (values.prune === true) context.output.say(`${counted(removed, 'record', 'records')} removed.`);
    const shown = kept.map(({ id, folder: place, state, opened }) => {
      const record = shownPath(context.cwd, place);
      return {
        id,
        state,
        ...(opened === undefined
          ? {}
          : {
              kind: opened.kind,
              cluster: opened.cluster,
              ...defined({ namespace: opened.namespace }),
              title: opened.title,
              opened: opened.time,
              rehearsal: opened.mode === 'REHEARSAL',
            }),
        record,
        ...(state === 'unfinished' ? { next: `quorate ceremony resume ${record}` } : {}),
      };
    });
    context.output.result(shown, () =>
      shown.length === 0
        ? [
            `No ${values.unfinished === true ? 'unfinished ceremony' : 'ceremony'} in ${shownPath(context.cwd, folder)}.`,
          ]
        : shown.flatMap(({ state, kind, cluster, namespace, opened, rehearsal, record, next }) => [
            [
              opened === undefined ? '' : `${minuteOf(opened)} UTC`,
              [kind, rehearsal === true ? '(rehearsal)' : ''].join(' ').trim(),
              [cluster, namespace].filter((one) => one !== undefined).join('/'),
              state,
            ]
              .filter((one) => one !== '')
              .join('   '),
            `  ${next ?? record}`,
          ]),
    );
    return undefined;
  },
});
