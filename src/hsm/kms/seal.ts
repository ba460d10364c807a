import { randomFillSync } from 'node:crypto';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  splitDataKey,
  decryptWithDataKeyShares,
  findDataKeySharesForHsmToken,
  unwrapDataKeyShare,
} from './data-key.ts';
import {
  encryptData,
  type SealEnvelope,
  DATA_KEY_BYTES,
  type HsmKeyReference,
  NONCE_BYTES,
  readEnvelope,
  buildShareAad,
  type HsmEncryptedDataKeyShare,
  encodeEncryptedDataKeyShares,
  type HsmKeyInSlot,
} from './envelope.ts';
import { type HsmKeysByTokenName, detectStoredKeyType, SealHealthMonitor } from './seal-health.ts';
import { resolveLibraryPath, type HsmTokenClient } from './hsm-token-client.ts';
import type { PluginLogger } from './log.ts';
import type { BlobInfo } from './protobuf-messages.ts';
import { describeSeal, computeSealKeyId, type SealSettings } from './configuration.ts';
import type { SealHealth } from './process-title.ts';
import {
  type HsmTokenCallResult,
  type HsmTokenCallSuccess,
  describeHsmTokenFailures,
  HsmTokenGroup,
} from './hsm-token-group.ts';

/** A configured seal: what the server calls a wrapper. */
export class HsmSeal {
  readonly settings: SealSettings;
  readonly #tokens: readonly HsmTokenClient[];
  readonly #group: HsmTokenGroup;
  readonly #watch: SealHealthMonitor;
  readonly #log: PluginLogger;
  /** Settles when every token has been asked for its share of what was decrypted. */
  #asked: Promise<unknown> = Promise.resolve();
  /** The id of a blob that all tokens took part in, for as long as none has another key. */
  #wholeId: string | undefined;

  /** @param tell is told which tokens are missing, for whoever looks at the process. */
  constructor(
    settings: SealSettings,
    tokens: readonly HsmTokenClient[],
    log: PluginLogger,
    tell: (state: SealHealth) => void,
  ) {
    this.settings = settings;
    this.#tokens = tokens;
    this.#log = log;
    this.#watch = new SealHealthMonitor(
      tokens.map(({ name }) => name),
      log,
      tell,
    );
    this.#group = new HsmTokenGroup(tokens, this.#watch);
  }

  /** `2 of hsm-a/seal, hsm-b/seal` */
  get description(): string {
    return describeSeal(this.settings.threshold, this.settings.tokens);
  }

  /**
   * What a blob would bear that all tokens took part in, each with the key that it has now. The server re-encrypts what
   * bears another one, and asks after an encryption and mostly a decryption: by these the tokens are known.
   */
  async keyId(): Promise<string> {
    await this.#asked;
    const { holders } = this.#watch;
    return this.#keyIdOf(this.#tokens, ({ name }) => (holders.isRefuted(name) ? undefined : holders.keyOf(name)));
  }

  /**
   * Loads the libraries. A token that is away, or a library that hangs, is no fault of the configuration, and may be
   * well again when it is needed; a file that is no PKCS#11 library never will.
   * @throws QuorateError `hsm-library-invalid` when fewer libraries load than it takes to decrypt.
   */
  async load(): Promise<void> {
    const answers = await this.#group.askAll((token) => token.load());
    const invalid = answers.filter((answer) => 'code' in answer && answer.code !== 'hsm-failed');
    if (this.#tokens.length - invalid.length < this.settings.threshold) {
      throw new QuorateError('hsm-library-invalid', describeHsmTokenFailures(invalid));
    }
  }

  /**
   * A full round trip on every token, for the log alone: what would make sys/init fail is to be seen at the start.
   * Nothing is refused for it, since a server that is initialised opens once enough tokens are back.
   */
  async lookAhead(): Promise<void> {
    try {
      await this.prove(this.settings.encryptMin);
    } catch (error) {
      const why = isQuorateError(error) ? error.message : 'an unexpected error';
      this.#log('error', `${why}. Do not initialise a new server before this is fixed: see quorate hsm doctor`);
    }
  }

  /**
   * A full round trip on the tokens. @param needed how many have to succeed.
   * @throws QuorateError `not-ready`; `document-invalid` when two of them are one.
   */
  async prove(needed: number): Promise<void> {
    const answers = await this.#group.askAll((token) => token.ask('prove', {}));
    this.#recognise(this.#group.enough(answers, needed, 'encryption'));
  }

  /**
   * Encrypts under a fresh data key, of which each token encrypts its part.
   * @throws QuorateError `not-ready` when fewer than `encrypt_min` tokens did; `document-invalid` when two of them are one.
   */
  async encrypt(plaintext: Uint8Array, aad: Uint8Array): Promise<BlobInfo> {
    const { threshold, encryptMin } = this.settings;
    const random = randomFillSync(new Uint8Array(DATA_KEY_BYTES + NONCE_BYTES));
    const [key, nonce] = [random.subarray(0, DATA_KEY_BYTES), random.slice(DATA_KEY_BYTES)];
    const parts = await splitDataKey(key, this.#tokens.length, threshold);
    try {
      const answers = await this.#group.ask<HsmEncryptedDataKeyShare & HsmKeyInSlot>(
        (token, index) =>
          token.ask('wrap', {
            part: parts[index] ?? new Uint8Array(),
            context: buildShareAad(threshold, token.settings.name, nonce),
          }),
        encryptMin,
      );
      const made = this.#group.enough(answers, encryptMin, 'encryption');
      this.#recognise(made);
      const wrapped = encodeEncryptedDataKeyShares(
        threshold,
        made.map(({ value }) => value),
      );
      const took: HsmKeysByTokenName = new Map(made.map(({ token, value }) => [token.name, value]));
      this.#watch.encrypted(detectStoredKeyType(plaintext), took, describeHsmTokenFailures(answers));
      const idOf = (tokens: readonly HsmTokenClient[]): string => this.#keyIdOf(tokens, ({ name }) => took.get(name));
      return {
        ciphertext: encryptData(key, plaintext, { nonce, wrapped, aad }),
        iv: nonce,
        keyId:
          made.length === this.#tokens.length
            ? (this.#wholeId ??= idOf(this.#tokens))
            : idOf(made.map(({ token }) => token)),
        wrappedKey: wrapped,
      };
    } finally {
      key.fill(0);
      for (const part of parts) part.fill(0);
    }
  }

  /**
   * Decrypts with the first tokens that answer, as many as the blob needs. The caller wipes the result.
   * @throws QuorateError `not-ready` (too few tokens), `hsm-decryption-failed` (the blob).
   */
  async decrypt(blob: BlobInfo, aad: Uint8Array): Promise<Uint8Array> {
    const envelope = readEnvelope(blob);
    const { plaintext, answers } = await this.#collect(envelope, aad);
    const kind = detectStoredKeyType(plaintext);
    if (kind === undefined) return plaintext;
    const took = this.#tokens.flatMap((token) => {
      const share = findDataKeySharesForHsmToken(token, envelope)[0];
      return share === undefined ? [] : [[token.name, share] as const];
    });
    const told = this.#watch.decrypted(kind, new Map(took));
    const asked = answers.then((all) => {
      told(new Map(all.flatMap((one) => (isConclusive(one) ? [[one.token.name, 'value' in one]] : []))));
    });
    this.#asked = Promise.all([this.#asked, asked]);
    return plaintext;
  }

  close(): void {
    this.#group.close();
  }

  /**
   * Settles as soon as the answers suffice; what comes later is wiped.
   * @returns the plaintext, and what each token has answered, when all have.
   */
  #collect(
    envelope: SealEnvelope,
    aad: Uint8Array,
  ): Promise<{ readonly plaintext: Uint8Array; readonly answers: Promise<readonly HsmTokenCallResult<unknown>[]> }> {
    const { threshold } = envelope;
    return new Promise((resolve, reject) => {
      const parts: Uint8Array[] = [];
      let done = false;
      const settle = (): void => {
        done = true;
        for (const part of parts.splice(0)) part.fill(0);
      };
      let trying = Promise.resolve();
      const answers = this.#group.ask(async (token) => {
        const part = await unwrapDataKeyShare(token, envelope, this.#tokens);
        trying = trying.then(async () => {
          if (done) {
            part.fill(0);
            return;
          }
          parts.push(part);
          const plaintext = parts.length < threshold ? undefined : await decryptWithDataKeyShares(parts, envelope, aad);
          if (plaintext === undefined) return;
          settle();
          resolve({ plaintext, answers });
        });
        return trying;
      }, threshold);
      answers
        .then((all) => {
          if (done) return;
          const got = parts.length;
          settle();
          this.#group.enough(all, threshold, 'decryption');
          throw new QuorateError(
            'hsm-decryption-failed',
            got === 1
              ? 'the token decrypted its part, but the result is not the key: what the server stored was modified'
              : `${got} tokens decrypted their parts, but these do not form the key: what the server stored was modified`,
          );
        })
        .catch((error: unknown) => {
          reject(error instanceof Error ? error : new QuorateError('bug', 'a failure without an error'));
        });
    });
  }

  /** Notes which keys the tokens have used. @throws QuorateError `document-invalid` when two tokens are one. */
  #recognise(answers: readonly HsmTokenCallSuccess<HsmKeyInSlot>[]): void {
    for (const [index, { token, value }] of answers.entries()) {
      const twin = answers.slice(0, index).find((other) => isOneToken(other, { token, value }));
      if (twin !== undefined) {
        throw new QuorateError(
          'document-invalid',
          `${twin.token.name} and ${token.name} are the same token (serial number ${value.serial}), which would hold two shares: configure another token for one of them, or remove it from the seal`,
        );
      }
    }
    for (const { token, value } of answers) {
      if (this.#watch.used(token.name, value)) this.#wholeId = undefined;
    }
  }

  #keyIdOf(tokens: readonly HsmTokenClient[], keyOf: (token: HsmTokenClient) => HsmKeyReference | undefined): string {
    return computeSealKeyId(
      this.settings.threshold,
      tokens.map((token) => ({ settings: token.settings, key: keyOf(token) })),
    );
  }
}

/** Whether a token's answer tells if it can decrypt its share: where it is away nobody knows. */
function isConclusive(answer: HsmTokenCallResult<unknown>): boolean {
  return 'value' in answer || answer.code === 'hsm-decryption-failed';
}

/** The slot counts too: there are libraries that give the same serial number, or none, to all their tokens. */
function isOneToken(one: HsmTokenCallSuccess<HsmKeyInSlot>, other: HsmTokenCallSuccess<HsmKeyInSlot>): boolean {
  return (
    one.value.serial === other.value.serial &&
    one.value.slot === other.value.slot &&
    resolveLibraryPath(one.token.settings.lib) === resolveLibraryPath(other.token.settings.lib)
  );
}
