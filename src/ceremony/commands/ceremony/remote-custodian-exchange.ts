import { mkdtemp, rename, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, basename } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ensurePrivateFolder } from '../../../core/files/make-folder.ts';
import { formatRelativePath, wrapLines } from '../../../core/text-layout.ts';
import type { ExternalPrograms } from '../../../core/programs/external-programs.ts';
import type { CeremonyEnvironment } from '../../engine/engine.ts';
import { CeremonyInvitationPublisher } from '../../remote/invitation-publisher.ts';
import type {
  CeremonyInvitationProgress,
  RemoteCustodians,
  EncryptedCustodianTokens,
} from '../../remote/remote-custodians-interface.ts';
import { type CeremonyInvitation, deriveVerificationWords } from '../../../ceremony-protocol/messages/invitation.ts';
import {
  type CustodianReceipt,
  hashEncodedCustodianReceipt,
} from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import { createCeremonySessionSigningKey } from '../../../ceremony-protocol/messages/session-signing-key.ts';
import {
  listExchangeFolderFiles,
  readExchangeFolderFile,
} from '../../../ceremony-protocol/messages/shared-message-folder.ts';
import { QUEUE_REQUEST_SUFFIX } from '../../../ceremony-protocol/messages/share-submission-queue.ts';
import {
  revokeManuallyIssuedCustodianTokens,
  revokeCustodianTokensSentInInvitations,
} from './revoke-custodian-tokens.ts';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { RECORD_SIGNATURE_SUFFIX } from '../../../ceremony-protocol/messages/record-signature-message.ts';
import { loadCeremonyResult, collectRecordSignatures } from '../../remote/collect-record-signatures.ts';
import { CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE } from '../../../record/signatures.ts';

/** Words that the administrator can type to stop waiting for receipts. */
const STOP_WORDS = new Set(['lost', 'stop']);

/** `join` starts the names of its files with the ceremony's ID. */
const CEREMONY_ID_PREFIX = /^\d{4}-\d\d-\d\d-[a-z-]+?-[0-9a-f]{8}(?=-)/;

interface ExchangeOptions extends Pick<CeremonyEnvironment, 'cluster' | 'login'> {
  readonly folder: string;
  /** Milliseconds without a receipt after which `deadline-passed` is thrown. 0 means no limit. */
  readonly longestWaitMs: number;
}

/**
 * The administrator's end of the channels to remote custodians. Receipts arrive in a folder, which may be shared, in
 * the cluster's mailbox, or pasted at this terminal.
 */
export class RemoteCustodianExchange implements RemoteCustodians {
  readonly key = createCeremonySessionSigningKey();
  tickets: EncryptedCustodianTokens | undefined;
  readonly #publisher: CeremonyInvitationPublisher;
  readonly #context: CommandContext;
  readonly #programs: ExternalPrograms;
  readonly #options: ExchangeOptions;
  /** Files that were read but could not be renamed or deleted. */
  readonly #readFiles = new Set<string>();
  /** The channel on which each receipt first arrived. An interactive `join` sends it on both. */
  readonly #firstChannel = new Map<string, 'folder' | 'mailbox'>();
  #lastActivityAt = Date.now();

  private constructor(context: CommandContext, programs: ExternalPrograms, options: ExchangeOptions) {
    this.#context = context;
    this.#programs = programs;
    this.#options = options;
    this.#publisher = new CeremonyInvitationPublisher(this.key, options);
  }

  static async open(
    context: CommandContext,
    programs: ExternalPrograms,
    options: ExchangeOptions,
  ): Promise<RemoteCustodianExchange> {
    await ensurePrivateFolder(options.folder);
    return new RemoteCustodianExchange(context, programs, options);
  }

  async invite(invitation: CeremonyInvitation, progress: CeremonyInvitationProgress): Promise<void> {
    this.#lastActivityAt = Date.now();
    const isFirst = this.#publisher.ceremony === undefined;
    const file = await this.#publisher.invite(invitation, progress);
    const { output, cwd } = this.#context;
    const row = (label: string, text: string, paint: (line: string) => string = String): void => {
      for (const [index, line] of wrapLines(text, 66).entries()) {
        output.say(paint(`  ${(index === 0 ? label : '').padEnd(12)}${line}`));
      }
    };
    const folder = `${formatRelativePath(cwd, this.#options.folder)}/`;
    output.say();
    output.say(`  invitation  ${formatRelativePath(cwd, file)}`);
    if (isFirst) {
      row('', 'send the invitation to each custodian; on their machine they run:');
      row('', 'quorate ceremony join INVITATION');
    } else if (this.#publisher.isInMailbox) row('', 'each running "ceremony join" fetches the invitation from Vault');
    else row('', `send the invitation to each custodian who cannot read ${folder}`);
    row('words', deriveVerificationWords(invitation).join(' '), (line) => output.paint.strong(line));
    if (isFirst) {
      row('', 'each custodian must see the same words; compare them by telephone');
      row('receipts', `if a receipt does not arrive, put it in ${folder} or paste it here (hidden)`);
      row('', 'type "stop" if no more custodians will send a receipt');
    }
    output.say();
  }

  report(progress: CeremonyInvitationProgress): Promise<void> {
    return this.#publisher.report(progress);
  }

  async next(timeoutMs: number): Promise<string | undefined | null> {
    const { longestWaitMs } = this.#options;
    const received = (await this.#nextFile()) ?? (await this.#nextInMailbox());
    const line = received ?? (await this.#context.prompts.pasted(timeoutMs));
    if (line !== undefined) this.#lastActivityAt = Date.now();
    if (received !== undefined) return received;
    if (longestWaitMs > 0 && Date.now() - this.#lastActivityAt > longestWaitMs) {
      throw new QuorateError('deadline-passed', 'timed out waiting for a signed receipt from a remote custodian', {
        hint: 'Resume the ceremony when the custodians are available. To wait longer, set policy.longest-wait-minutes or --longest-wait.',
      });
    }
    if (line === undefined || line === null) return line;
    return STOP_WORDS.has(line.trim().replaceAll('"', '').toLowerCase()) ? null : line;
  }

  signer({ bytes, signature }: CustodianReceipt): Promise<string | undefined> {
    return this.#findSigningKey(CUSTODIAN_RECEIPT_SSH_SIGNATURE_NAMESPACE, bytes, signature);
  }

  async #findSigningKey(namespace: string, bytes: Uint8Array, signature: Uint8Array): Promise<string | undefined> {
    const tempFolder = await mkdtemp(join(tmpdir(), 'quorate-receipt-'));
    try {
      const file = join(tempFolder, 'receipt.sig');
      await writeFile(file, signature, { mode: 0o600 });
      const request = { namespace, signature: file, bytes, signal: this.#context.signal };
      const result = await this.#programs.sshKeygen.check(request);
      return result.ok ? result.key : undefined;
    } finally {
      await rm(tempFolder, { recursive: true, force: true });
    }
  }

  /**
   * Notifies the custodians of the ceremony's outcome, and revokes their tickets.
   * @param folder the ceremony's folder.
   */
  async close(folder: string, state: 'complete' | 'stopped'): Promise<void> {
    const { output, signal } = this.#context;
    const result = state === 'complete' ? await loadCeremonyResult(folder) : {};
    await this.#publisher.report({ state, received: [], turns: [], refused: [], ...result });
    if (result.record !== undefined && this.#publisher.ceremony !== undefined) {
      const missing = await output.progress("waiting for the custodians' signatures", () =>
        collectRecordSignatures(folder, {
          next: async () => (await this.#nextFile()) ?? this.#nextInMailbox(),
          findSigningKey: (...request) => this.#findSigningKey(...request),
        }),
      );
      if (missing.length > 0)
        printIndented(
          output,
          `No signature of the record has arrived from ${missing.join(', ')}. Ask them for the .sig file that join has saved, and put it into signatures/ in the record.`,
        );
    }
    await this.#publisher.close(state);
    await revokeCustodianTokensSentInInvitations({ output }, this.#options, folder);
    // Manually issued tickets must stay valid until a stopped ceremony is resumed.
    if (state === 'complete')
      await revokeManuallyIssuedCustodianTokens(this.#context, { ...this.#options, signal }, folder);
  }

  /**
   * Returns the next message in the folder. Renames a receipt once read, so that no session or ceremony reads it again.
   */
  async #nextFile(): Promise<string | undefined> {
    const suffixes = ['.receipt', QUEUE_REQUEST_SUFFIX, RECORD_SIGNATURE_SUFFIX];
    for (const path of await listExchangeFolderFiles(this.#options.folder, ...suffixes)) {
      // Another ceremony may be running in the same folder.
      const [ceremony = this.#publisher.ceremony] = CEREMONY_ID_PREFIX.exec(basename(path)) ?? [];
      if (ceremony !== this.#publisher.ceremony) continue;
      const text = this.#readFiles.has(path) ? undefined : await readExchangeFolderFile(path);
      if (text === undefined) continue;
      await (path.endsWith('.receipt') ? rename(path, `${path}.taken`) : unlink(path)).catch(() =>
        this.#readFiles.add(path),
      );
      if (this.#isFirstChannel(text, 'folder')) return text;
    }
    return undefined;
  }

  async #nextInMailbox(): Promise<string | undefined> {
    for (;;) {
      const line = await this.#publisher.nextReceipt();
      if (line === undefined || this.#isFirstChannel(line, 'mailbox')) return line;
    }
  }

  #isFirstChannel(line: string, channel: 'folder' | 'mailbox'): boolean {
    const digest = hashEncodedCustodianReceipt(line);
    if (!this.#firstChannel.has(digest)) this.#firstChannel.set(digest, channel);
    return this.#firstChannel.get(digest) === channel;
  }
}
