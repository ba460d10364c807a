import { omitUndefined } from '../../core/omit-undefined.ts';
import type { ShareInput, ParticipantInteraction, SharePromptDetails } from '../people/participant-prompts.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import {
  type PassphrasePromptDetails,
  retryIfUserConfirms,
  showRecoverableError,
} from '../../cli/terminal/passphrase-prompts.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { ExternalPrograms } from '../../core/programs/external-programs.ts';
import { Secret } from '../../core/secret.ts';
import { formatRelativePath, wrapLines } from '../../core/text-layout.ts';
import { formatClusterAndThresholdHeading, formatShareProgressTable } from './share-progress-table.ts';
import { createShareDecryptionTestPrompts } from './share-decryption-test-prompts.ts';
import {
  disableTerminalEchoExceptForGpg,
  readShareFromPromptedPath,
  readShareSource,
  type ShareSource,
} from '../../custodian/cli/share-sources.ts';

interface TerminalParticipantsOptions {
  readonly roster?: Roster;
  /** Shares named on the command line. They are submitted before any prompt. */
  readonly sources?: readonly ShareSource[];
  /** GnuPG home folders by custodian name, used instead of the user's own in a rehearsal. */
  readonly homes?: ReadonlyMap<string, string>;
  /** Discards, without prompting, the shares of an attempt that another client has started. */
  readonly reset?: boolean;
}

const DONE_ANSWERS = { answers: ['yes', 'ok', 'done'] };
const STOP = Symbol('stop');
/** A symbol, because the list prompt would treat `undefined` as its initial choice. */
const OTHER_CUSTODIAN = Symbol('somebody else');

/** Creates the prompts for participants at this terminal. Without a terminal, supplies only the shares in `sources`. */
export function createTerminalParticipantPrompts(
  context: CommandContext,
  programs: ExternalPrograms,
  options: TerminalParticipantsOptions = {},
): ParticipantInteraction {
  const { prompts, output, signal } = context;
  const sources = [...(options.sources ?? [])];
  prompts.quiet(true);
  const createGpg = (promptDetails: PassphrasePromptDetails): ExternalPrograms['gpg'] =>
    makeCancelRetryable(
      context,
      withCustodianKey(context, disableTerminalEchoExceptForGpg(context, programs.gpg, promptDetails)),
    );
  const gpgOptions = (who: string | undefined): { home?: string; signal: AbortSignal } => {
    const home = who === undefined ? undefined : options.homes?.get(who);
    return home === undefined ? { signal } : { home, signal };
  };

  const proofs = createShareDecryptionTestPrompts(
    context,
    ({ ciphertext, holder }) => decryptMessage(ciphertext, { owner: holder, object: 'the new share' }, holder),
    // A rehearsal's cluster is gone once the rehearsal stops.
    { isResumable: options.homes === undefined, isEncrypted: (message) => programs.gpg.isMessage(message) },
  );
  let isHeadingShown = false;
  /** True while a drill's further share from the command line is checked. No prompt replaces that share. */
  let isShareFinal = false;

  async function askShare(request: SharePromptDetails): Promise<ShareInput | null> {
    output.say();
    if (!isHeadingShown) {
      output.say(output.paint.strong(formatClusterAndThresholdHeading(request)));
      output.say();
    }
    isHeadingShown = true;
    if (request.peers.length > 0) for (const line of [...formatShareProgressTable(request.peers), '']) output.say(line);
    const shareLabel = (request.wanted ?? 'the shares').replace(/^the /, '').replace(/(share|piece)s$/, '$1');
    const promptLabel =
      request.isOptional === true
        ? 'Another share to test'
        : `${shareLabel.replace(/^./, (letter) => letter.toUpperCase())} ${Math.min(request.given + 1, request.needed)} of ${request.needed}`;
    for (;;) {
      const who = await askCustodian(request, promptLabel);
      if (who === STOP) return null;
      const holderField = omitUndefined({ who });
      const text = await prompts.secret(
        `${who === undefined ? promptLabel : `${who}, your ${shareLabel}`} (hidden; leave it empty to give a file)`,
        { instead: '--share-file FILE' },
      );
      if (text.length > 0) return { ...holderField, text };
      const issued = who === undefined ? undefined : request.issued?.get(who);
      const expects = { path: context.cwd };
      const file =
        issued === undefined
          ? await prompts.text("File with the share, or the custodian's PGP file (empty: neither)", { expects })
          : await prompts.text(`File with the ${shareLabel.replace(/^.* /, '')}`, {
              expects,
              initial: formatRelativePath(context.cwd, issued),
            });
      if (file !== '') {
        const gpg = createGpg({ owner: who, object: `the ${shareLabel}` });
        return { ...holderField, text: await readShareFromPromptedPath(context, gpg, file, gpgOptions(who)) };
      }
      if (
        who === undefined &&
        request.isOptional !== true &&
        (await prompts.confirm('Stop here? The ceremony can be resumed'))
      )
        return null;
    }
  }

  /** Asks which custodian submits next, so that a mixed-up share card can be reported with its owner's name. */
  async function askCustodian(
    request: SharePromptDetails,
    promptLabel: string,
  ): Promise<string | undefined | typeof STOP> {
    const holders = request.holders ??
      options.roster?.shares.map(({ holder }) => holder) ?? [...(options.homes?.keys() ?? [])];
    const remainingHolders = holders.filter((holder) => !request.present.includes(holder));
    const { isOptional = false } = request;
    if (remainingHolders.length === 0 && !isOptional) return undefined;
    if (!isOptional) proofs.adviseAbsent(remainingHolders);
    const custodians = [
      ...remainingHolders.map((holder) => ({ name: holder, value: holder })),
      { name: '(somebody else)', value: OTHER_CUSTODIAN } as const,
    ];
    const chosen = await prompts.choose<string | typeof OTHER_CUSTODIAN | typeof STOP>(
      `${promptLabel}: who submits it?`,
      isOptional
        ? [{ name: '(nobody: finish the drill)', value: STOP }, ...custodians]
        : [...custodians, { name: '(nobody: stop here)', value: STOP }],
    );
    return chosen === OTHER_CUSTODIAN ? undefined : chosen;
  }

  /** Decrypts a message with the custodian key or gpg. Plaintext, which a lab's init issues, is returned unchanged. */
  async function decryptMessage(
    message: Uint8Array,
    promptDetails: PassphrasePromptDetails,
    who?: string,
  ): Promise<Secret> {
    return programs.gpg.isMessage(message)
      ? createGpg(promptDetails).decrypt(message, gpgOptions(who))
      : new Secret(message);
  }

  return {
    say: (line, { asIs = false } = {}) => {
      const indent = /^ */.exec(line)?.[0] ?? '';
      for (const part of asIs ? [line] : wrapLines(line.trim(), 80, indent)) output.say(part);
    },
    progress: (title, work) => output.progress(title, work),

    async nextShare(request) {
      const source = sources.shift();
      isShareFinal = source !== undefined && request.isOptional === true;
      // A command line that supplied all required shares is not asked for optional ones.
      const mayAsk = prompts.interactive && (request.isOptional !== true || isHeadingShown);
      if (source === undefined) return mayAsk ? askShare(request) : null;
      const object = source.kind === 'file' ? source.path : 'the share';
      const gpg = createGpg({ owner: 'the custodian', object });
      return { text: await readShareSource(context, gpg, source, gpgOptions(undefined)) };
    },

    refused(error) {
      // At a terminal the custodian can retry. An unattended run must fail.
      if (!prompts.interactive || isShareFinal) return Promise.reject(error);
      showRecoverableError(context, error);
      return Promise.resolve();
    },

    prove: (issued) => proofs.prove(issued),

    async decrypt(label, message) {
      output.say(`  Reading ${label}`);
      const isRetryable = ({ code }: QuorateError): boolean => code === 'share-undecryptable';
      return retryIfUserConfirms(context, isRetryable, () =>
        decryptMessage(message, { owner: 'the administrator', object: label }),
      );
    },

    async withCustodianKey(who, work) {
      const promptDetails = { owner: who, object: 'the other backup pieces' };
      const gpg = makeCancelRetryable(context, disableTerminalEchoExceptForGpg(context, programs.gpg, promptDetails));
      const keys = await (await import('../../custodian/cli/custodian-keys.ts')).openCustodianKeys(context);
      try {
        await work(async (message) =>
          (await keys.isRecipient(message)) ? keys.decrypt(message) : gpg.decrypt(message, gpgOptions(who)),
        );
      } finally {
        keys.close();
      }
    },

    async newPassword(question) {
      for (;;) {
        const first = await prompts.secret(question);
        const second = await prompts.secret(`${question}, again`);
        try {
          if (first.length >= 12 && first.equals(second)) return first.clone();
          output.say(first.length < 12 ? '  Use at least 12 characters.' : '  The two passwords differ. Try again.');
        } finally {
          first.wipe();
          second.wipe();
        }
      }
    },
    password: (question): Promise<Secret> => prompts.secret(question),

    async act({ say, fields, task }) {
      if (task?.action === 'restart' && task.command !== undefined) {
        const { runRestartCommand } = await import('./restart-command.ts');
        await runRestartCommand(context, task.peer, task.command);
        return {};
      }
      output.say();
      for (const line of wrapLines(say)) output.say(output.paint.strong(line));
      const answers: Record<string, string> = {};
      for (const field of fields) answers[field] = await prompts.text(`${field}:`, { check: checkRecordTextLength });
      // Reject other text: it would look like a note for the record, but be lost.
      const check = (text: string): true | string =>
        /^\s*(?:y|yes|ok|done)?\s*$/i.test(text) ||
        'Text typed here is not recorded. Press Enter to continue, or Ctrl-C to stop.';
      if (fields.length === 0) await prompts.text('Press enter when it is done', { expects: DONE_ANSWERS, check });
      return answers;
    },

    async acceptException(question, confirmationText) {
      if (!prompts.interactive) return false;
      const check = (text: string): true | string =>
        ['', confirmationText].includes(text.trim()) || `Type exactly: ${confirmationText} (leave empty to decline)`;
      const expects = { answers: [confirmationText] };
      return (
        (await prompts.text(`${question} Type ${confirmationText} to continue:`, { check, expects })) ===
        confirmationText
      );
    },

    async foreignProgress(peer, status) {
      const question = `${peer}: ${status.progress} of ${status.threshold} shares were already submitted`;
      if (options.reset === true) return 'reset';
      if (!prompts.interactive) return 'go on';
      return prompts.choose(question, [
        { name: 'continue with those shares', value: 'go on' },
        { name: 'discard those shares, and start from zero', value: 'reset' },
      ]);
    },
  };
}

/** Wraps gpg so that Cancel in pinentry's dialog returns to the prompt. Only Ctrl-C stops the ceremony. */
function makeCancelRetryable(
  { prompts, signal }: CommandContext,
  gpg: ExternalPrograms['gpg'],
): ExternalPrograms['gpg'] {
  return {
    ...gpg,
    decrypt: (message, options) =>
      gpg.decrypt(message, options).catch((error: unknown) => {
        if (!prompts.interactive || signal.aborted || !isQuorateError(error, 'cancelled')) throw error;
        throw new QuorateError('share-undecryptable', error.message, { hint: 'Try again, or press Ctrl-C to stop.' });
      }),
  };
}

/** Checks an answer against the record's length limit. */
const checkRecordTextLength = (text: string): true | string => text.length <= 400 || 'Use at most 400 characters.';

/** Decrypts with this machine's key from `custodian init` if the message is for it. The key is locked again at once. */
function withCustodianKey(context: CommandContext, gpg: ExternalPrograms['gpg']): ExternalPrograms['gpg'] {
  return {
    ...gpg,
    async decrypt(message, options) {
      if (options?.home !== undefined) return gpg.decrypt(message, options);
      const keys = await (await import('../../custodian/cli/custodian-keys.ts')).openCustodianKeys(context);
      try {
        return await ((await keys.isRecipient(message)) ? keys.decrypt(message) : gpg.decrypt(message, options));
      } finally {
        keys.close();
      }
    },
  };
}
