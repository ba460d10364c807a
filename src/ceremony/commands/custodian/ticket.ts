import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { type Invitation, parseInvitation } from '../../remote/invitation.ts';
import { renderTicket } from '../../remote/joining/ticket.ts';
import { endTickets, issueTicket, roleName, type TicketLogin, writePolicy } from '../../remote/tickets.ts';
import { activePeer } from '../../leadership.ts';
import { composedName } from '../../names.ts';
import { openingOf } from '../../record/events.ts';
import { locateRecord } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';
import type { Context } from '../../../cli/context.ts';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { fillExclusive, readText } from '../../../core/files/files.ts';
import { shownPath } from '../../../core/layout.ts';
import { isOpenToAnybody } from '../../../vault/unauthenticated.ts';
import { defineCommand, type OptionValues } from '../../../cli/command.ts';
import { announceSetup } from '../../../watch/commands/announce.ts';

const MINUTES = 120;
const WRAPPED_MINUTES = 60;

const options = {
  holder: { value: 'NAME', description: "the custodian's name in the roster" },
  cidr: {
    value: 'NETWORK',
    repeat: true,
    description: 'the network from which the ticket may be used, such as 203.0.113.7/32',
  },
  output: { value: 'FILE', description: 'the new ticket file; send it only to that custodian' },
  minutes: { value: 'N', description: `the ticket's lifetime (default: ${MINUTES})` },
  remote: {
    value: 'DIR',
    formerly: 'apart',
    description: 'the invitations folder; binds the ticket to the newest invitation',
  },
  bind: { description: 'only bind the existing tickets to the newest invitation in --remote' },
  end: { description: "only revoke all of this ceremony's tickets" },
} as const;

type Values = OptionValues<typeof options>;

/** `quorate custodian ticket`: a token that can give a share to one operation, and nothing else. */
export const command = defineCommand({
  arguments: [{ name: 'RECORD', description: 'the folder of the running ceremony' }],
  options,
  examples: [
    {
      command:
        'quorate custodian ticket records/ID --holder "Alice Example" --cidr 203.0.113.7/32 --remote handover --output alice.ticket',
      text: 'during a ceremony, which binds the ticket to each operation',
    },
    { command: 'quorate custodian ticket records/ID --end', text: 'revokes all tickets, if one may have been stolen' },
  ],
  async run(context, values, [record = '']) {
    const { ceremony, cluster: name } = await openedIn(resolve(context.cwd, record));
    const invitation =
      values.remote === undefined ? undefined : await newest(resolve(context.cwd, values.remote), ceremony);
    const cluster = await context.cluster({ cluster: name });
    const peer = await activePeer({ cluster, signal: context.signal });
    const operations = ['rotate-root-key', 'generate-root'] as const;
    const open = await Promise.all(operations.map((one) => isOpenToAnybody(peer, one, context.signal)));
    if (open.every(Boolean)) {
      throw new QuorateError(
        'server-unsupported',
        'tickets are not needed: this server accepts shares without a token',
      );
    }
    const issue = values.bind !== true && values.end !== true ? wanted(values) : undefined;
    const home = cluster.config?.namespace ?? '';
    const { session } = await context.login(peer, cluster.auth);
    const login: TicketLogin = {
      session,
      announce: (paths) => announceSetup(context, session, 'quorate custodian ticket', paths),
    };
    try {
      if (issue !== undefined) await issueTo(context, login, { ...issue, ceremony, home }, invitation);
      else if (values.end === true) await end(context, login, ceremony);
      else await bind(context, login, { ceremony, home }, invitation);
    } finally {
      session.close();
    }
    return undefined;
  },
});

interface Tickets {
  readonly ceremony: string;
  /** The namespace that they are of. */
  readonly home: string;
}

interface Wanted {
  readonly holder: string;
  readonly cidrs: readonly string[];
  readonly ttl: number;
  readonly output: string;
}

/** @throws QuorateError `usage`. */
function wanted(values: Values): Wanted {
  const { holder, cidr = [], output, minutes = MINUTES.toString() } = values;
  if (holder === undefined || output === undefined || cidr.length === 0) {
    throw new QuorateError('usage', 'a ticket needs --holder, --cidr and --output', {
      hint: "Set --cidr to the custodian's network, so that a stolen ticket cannot be used elsewhere.",
    });
  }
  const bad = cidr.find((one) => !/^[0-9a-f.:]+\/\d{1,3}$/i.test(one));
  if (bad !== undefined) throw new QuorateError('usage', '--cidr takes a network, such as 203.0.113.7/32');
  if (!/^[1-9]\d{0,3}$/.test(minutes)) throw new QuorateError('usage', '--minutes takes a number of minutes');
  return { holder: composedName(holder), cidrs: cidr, ttl: Number(minutes) * 60, output };
}

async function openedIn(path: string): Promise<{ readonly ceremony: string; readonly cluster: string }> {
  const { lines } = await readRecord((await locateRecord(path)).record);
  const { id, cluster } = openingOf(lines);
  return { ceremony: id, cluster };
}

/** The newest invitation of a ceremony in a folder; undefined where there is none yet. */
async function newest(folder: string, ceremony: string): Promise<Invitation | undefined> {
  const found: { readonly at: number; readonly invitation: Invitation }[] = [];
  for (const name of (await readdir(folder).catch(() => [])).filter((one) => one.endsWith('.invitation'))) {
    const path = join(folder, name);
    const invitation = parseInvitation(await readText(path));
    if (invitation.ceremony === ceremony) found.push({ at: (await stat(path)).mtimeMs, invitation });
  }
  return found.sort((a, b) => b.at - a.at)[0]?.invitation;
}

async function issueTo(
  context: Context,
  login: TicketLogin,
  { holder, cidrs, ttl, output, ceremony, home }: Wanted & Tickets,
  invitation: Invitation | undefined,
): Promise<void> {
  const path = resolve(context.cwd, output);
  // Before anything is issued: a ticket that has nowhere to go would live all the same.
  await fillExclusive(path, async (handle) => {
    await writePolicy(login, ceremony, invitation, home);
    const wrapTtl = Math.min(ttl, WRAPPED_MINUTES * 60);
    const ticket = await issueTicket(login, { ceremony, holder, cidrs, ttl, wrapTtl });
    await handle.writeFile(renderTicket(ticket));
  });
  const file = shownPath(context.cwd, path);
  const role = roleName(ceremony, holder);
  const bound = invitation?.step.id;
  context.output.result({ ceremony, holder, cidrs, seconds: ttl, role, bound: bound ?? null, file }, () => [
    `ticket  ${file}   for ${holder}, from ${cidrs.join(', ')}, ${ttl / 60} minutes`,
    bound === undefined
      ? '        it grants no access until the next invitation'
      : `        for step ${bound}; the ceremony binds it to each later step`,
    '        It can be unwrapped only once: send it only to this custodian.',
  ]);
}

async function bind(
  context: Context,
  login: TicketLogin,
  { ceremony, home }: Tickets,
  invitation: Invitation | undefined,
): Promise<void> {
  if (invitation === undefined) throw new QuorateError('usage', '--bind needs --remote DIR, with an invitation in it');
  await writePolicy(login, ceremony, invitation, home);
  context.output.result({ ceremony, bound: invitation.step.id }, () => [
    `The tickets of ${ceremony} are now bound to step ${invitation.step.id}.`,
  ]);
}

async function end(context: Context, login: TicketLogin, ceremony: string): Promise<void> {
  await endTickets(login, ceremony).catch((error: unknown) => {
    if (!isQuorateError(error, 'denied')) throw error;
    throw new QuorateError('denied', `${error.message}: the tickets stay valid until they expire`, {
      hint: error.hint ?? "Ask an administrator to delete the tickets' policy.",
    });
  });
  context.output.result({ ceremony, ended: true }, () => [`The tickets of ${ceremony} are revoked.`]);
}
