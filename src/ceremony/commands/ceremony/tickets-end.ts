import { join } from 'node:path';
import { handedOut } from '../../remote/handed-out.ts';
import { wantsTickets } from '../../remote/inviting.ts';
import { endTickets, ticketLoginOf } from '../../remote/tickets.ts';
import type { CeremonySetting } from '../../engine.ts';
import { clusterLeader, withLogin } from '../../leadership.ts';
import { RECORD_FILE } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';
import { typed } from '../../record/released-notes.ts';
import type { Context } from '../../../cli/context.ts';
import { isQuorateError } from '../../../core/errors.ts';

/** Ends the tickets of a ceremony that is complete, where it had any; says so when it could not. */
export async function endTicketsOf(
  { output }: Pick<Context, 'output'>,
  setting: Pick<CeremonySetting, 'cluster' | 'login' | 'signal'>,
  folder: string,
): Promise<void> {
  const { lines } = await readRecord(join(folder, RECORD_FILE));
  const opened = lines[0];
  if (opened?.event !== 'ceremony.opened' || !handedOut(lines).some(wantsTickets)) return;
  const had = lines.some((line) => typed(line).event === 'tickets.bound');
  try {
    const { home = '' } = setting.cluster;
    // A ceremony may have left its namespace sealed.
    const ended = await withLogin(setting, await clusterLeader(setting), (session) =>
      endTickets(ticketLoginOf(session.inNamespace(home), folder), opened.id),
    );
    if (ended) output.say('The tickets of this ceremony are ended.');
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    if (!had) return;
    output.say(`The tickets of this ceremony could not be ended: ${error.message}. They expire by themselves.`);
  }
}
