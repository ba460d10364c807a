import { join as joinPath } from 'node:path';
import { defined } from '../../../core/defined.ts';
import type { Invitation } from '../../remote/invitation.ts';
import { giveAgain, giveRemotely } from '../../remote/joining/giving.ts';
import { type Journal, journalAt, receiptName } from '../../remote/joining/journal.ts';
import { admitOwn, ownMessage, proofOf, receiptOf, rosterFor } from '../../remote/joining/joining.ts';
import { lookAtTask } from '../../remote/joining/looking.ts';
import { compareCluster, joinedNamespace, type Joining } from '../../remote/joining/surroundings.ts';
import type { ReceiptBody } from '../../remote/receipt.ts';
import { purposeOf } from '../../remote/task.ts';
import { custodiansOf, type LoadedScript, loadScript } from '../../load.ts';
import { parseShare } from '../../share.ts';
import type { Context } from '../../../cli/context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { replaceFile } from '../../../core/files/files.ts';
import { shownPath } from '../../../core/layout.ts';
import type { Programs } from '../../../core/programs/programs.ts';
import { quietTerminal, readNamedFile, readShareSource, type ShareSource } from '../share-sources.ts';
import { openShare } from '../custodian/opening.ts';
import { endLogin } from './conduct.ts';
import { joinerLogin } from './joiner-login.ts';
import { ceremonyPlace, type Place, refuseOtherNamespace, refuseWithoutSeal } from './place.ts';
import { showReceipt, signReceipt } from './joiner-receipt.ts';
import { agree, showInvitation } from './joiner-screen.ts';
import { shareCount } from '../../roster/schema.ts';

interface JoinOptions {
  readonly invitation: Invitation;
  readonly as: string;
  readonly key: string;
  readonly source?: ShareSource;
  readonly ticket?: string;
  readonly words?: string;
  readonly receipt?: string;
  readonly keep?: string;
}

interface Desk {
  readonly context: Context;
  readonly programs: Programs;
  readonly options: JoinOptions;
  readonly joining: Joining;
  readonly journal: Journal;
}

/**
 * Takes part in one step from this machine: compares, asks, gives, signs. Each part is remembered in a file before the
 * next begins, so that running it again goes on where it stopped, and gives nothing twice that counts twice.
 * @throws as the parts do; nothing was sent unless the receipt says so.
 */
export async function join(context: Context, options: JoinOptions): Promise<void> {
  const { invitation, as: custodian, ticket } = options;
  const loaded = await loadScript(invitation.script, 'the script in the invitation');
  if (invitation.task.give === 'backup-piece') {
    return (await import('./joiner-restore.ts')).joinRestore(context, options, loaded, invitation.task);
  }
  const cluster = await context.cluster({ cluster: loaded.script.cluster });
  const known = cluster.config?.namespaces ?? [];
  const namespace = joinedNamespace(
    invitation,
    loaded,
    known.map(({ path }) => path),
  );
  refuseOtherNamespace(cluster, namespace);
  const { ceremony } = invitation;
  const purpose = purposeOf(invitation.task);
  const login = joinerLogin(context, cluster, {
    ...{ ceremony, custodian, purpose },
    ...defined({ ticket }),
  });
  try {
    await joinAt(context, options, loaded, await ceremonyPlace(context, cluster, namespace, login.login));
  } finally {
    await endLogin(context, login);
  }
}

async function joinAt(context: Context, options: JoinOptions, loaded: LoadedScript, place: Place): Promise<void> {
  const { invitation, as: custodian } = options;
  const programs = await context.programs();
  const { cluster, roster: own, otherRosters = [] } = place;
  const joining: Joining = {
    invitation,
    loaded,
    custodian,
    cluster,
    signal: context.signal,
    login: place.login,
  };
  const roster = invitation.task.give === 'proof' ? undefined : rosterFor(joining, own);
  const message = roster === undefined ? ownMessage(joining) : undefined;
  await refuseOtherKey(context, programs, joining, options.key);
  const journal = journalAt(options.receipt ?? joinPath(context.cwd, receiptName(invitation, custodian)), invitation);
  const desk: Desk = { context, programs, options, joining, journal };

  const before = await journal.read();
  if (before.kind === 'done') {
    showReceipt(context, journal, before.body, before.line);
    return;
  }
  if (before.kind === 'answered') return sign(desk, before.body);
  await refuseWithoutSeal(place, context.signal);
  const surveys = await compareCluster(joining);
  const seen = before.kind === 'sending' ? [] : await lookAtTask(joining, surveys);
  showInvitation(context.output, joining, seen);
  await agree(context, invitation, options.words);
  if (message !== undefined) return prove(desk, message);
  if (roster === undefined) throw new QuorateError('bug', 'neither a share nor a proof is wanted');

  const share = await readOwnShare(desk, shareCount(roster) === 1);
  let body: ReceiptBody;
  try {
    const { fingerprint } = admitOwn(joining, share, roster, otherRosters);
    await journal.sending();
    const answers = before.kind === 'sending' ? await giveAgain(joining, share) : await giveRemotely(joining, share);
    body = receiptOf(joining, share.x, fingerprint, answers);
  } finally {
    share.bytes.wipe();
  }
  await journal.answered(body);
  return sign(desk, body);
}

/** Before a share is given: a receipt by another key would be refused. */
async function refuseOtherKey(
  { signal }: Context,
  { sshKeygen }: Programs,
  { invitation, loaded, custodian }: Joining,
  key: string,
): Promise<void> {
  const listed =
    invitation.roster?.shares.find(({ holder }) => holder === custodian)?.ssh ??
    custodiansOf(loaded.script).find(({ name }) => name === custodian)?.ssh?.fingerprint;
  const own = await sshKeygen.fingerprint(key, signal);
  if (listed === own) return;
  throw new QuorateError('key-unusable', `${key} is not the SSH key that is known for ${custodian}`, {
    hint:
      listed === undefined
        ? 'None is known: have it put on the roster (custodian enroll --ssh-key).'
        : `Known is ${listed}, this key is ${own}.`,
  });
}

/** From where the options say, else asked for, until it is one that may be read. */
async function readOwnShare(
  { context, programs, options, joining }: Desk,
  single: boolean,
): Promise<ReturnType<typeof parseShare>> {
  const { prompts } = context;
  const gpg = quietTerminal(context, programs.gpg);
  const given = async () => {
    const source = options.source;
    const gpgOptions = { signal: context.signal };
    if (source !== undefined) return readShareSource(context, gpg, source, gpgOptions);
    const wanted = joining.invitation.wanted.replace(/^the /, '').replace(/shares$/, 'share');
    const text = await prompts.secret(`${joining.custodian}, your ${wanted} (hidden; leave it empty to give a file)`, {
      instead: '--share-file FILE',
    });
    if (text.length > 0) return text;
    const file = await prompts.text('File with the share, or your PGP file', { expects: { path: context.cwd } });
    return readNamedFile(context, gpg, file, gpgOptions);
  };
  // Another program may ask for a passphrase after this.
  const text = await given().finally(() => {
    prompts.quiet(false);
  });
  try {
    return parseShare(text, { single });
  } finally {
    text.wipe();
  }
}

/** An issued share is decrypted here, and kept as it was issued. */
async function prove(desk: Desk, { ciphertext }: { readonly ciphertext: string }): Promise<void> {
  const { context, programs, options, joining, journal } = desk;
  const message = new Uint8Array(Buffer.from(ciphertext, 'base64'));
  const { gpg } = programs;
  const share = await openShare(message, { kind: 'gpg', gpg, signal: context.signal });
  let body: ReceiptBody;
  try {
    body = proofOf(joining, share, message, await giveRemotely(joining, share));
  } finally {
    share.bytes.wipe();
  }
  const kept = options.keep ?? `${journal.file.replace(/\.receipt$/, '')}.pgp`;
  await replaceFile(kept, message);
  context.output.say(`  your new share, encrypted to you: ${shownPath(context.cwd, kept)}. Keep it safe.`);
  await journal.answered(body);
  await sign(desk, body);
}

function sign({ context, options, journal }: Desk, body: ReceiptBody): Promise<void> {
  return signReceipt(context, journal, options.key, body);
}
