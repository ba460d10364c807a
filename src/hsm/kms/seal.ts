import { randomFillSync } from 'node:crypto';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  splitDataKeyWithShamir,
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
} from './call-multiple-hsms.ts';

/** A configured seal, which the server calls a wrapper. */
export class HsmSeal {
  readonly settings: SealSettings;
  readonly #tokens: readonly HsmTokenClient[];
  readonly #group: HsmTokenGroup;
  readonly #health: SealHealthMonitor;
  readonly #log: PluginLogger;
  /** Settles once every HSM token has been asked for its share of each decrypted stored key. */
  #pendingShareChecks: Promise<unknown> = Promise.resolve();
  /** The cached key ID for blobs encrypted by all HSM tokens. Reset when a token's key changes. */
  #allTokensKeyId: string | undefined;

  /** @param onHealthChange called with the seal's health, for the process title. */
  constructor(
    settings: SealSettings,
    tokens: readonly HsmTokenClient[],
    log: PluginLogger,
    onHealthChange: (state: SealHealth) => void,
  ) {
    this.settings = settings;
    this.#tokens = tokens;
    this.#log = log;
    this.#health = new SealHealthMonitor(
      tokens.map(({ name }) => name),
      log,
      onHealthChange,
    );
    this.#group = new HsmTokenGroup(tokens, this.#health);
  }

  /** `2 of hsm-a/seal, hsm-b/seal` */
  get description(): string {
    return describeSeal(this.settings.threshold, this.settings.tokens);
  }

  /**
   * Returns the key ID of a blob encrypted by all HSM tokens with their current keys. The server re-encrypts blobs with
   * any other ID. It calls this after an encryption and usually a decryption, which have identified the tokens.
   */
  async keyId(): Promise<string> {
    await this.#pendingShareChecks;
    const { holders } = this.#health;
    return this.#computeKeyId(this.#tokens, ({ name }) => (holders.isRefuted(name) ? undefined : holders.keyOf(name)));
  }

  /**
   * Loads the libraries. An unavailable HSM token or a hanging library is not a configuration error and may recover in
   * time; a file that is not a PKCS#11 library never will.
   * @throws QuorateError `hsm-library-invalid` if fewer libraries load than decryption needs.
   */
  async load(): Promise<void> {
    const results = await this.#group.askAll((token) => token.load());
    const invalid = results.filter((result) => 'code' in result && result.code !== 'hsm-failed');
    if (this.#tokens.length - invalid.length < this.settings.threshold) {
      throw new QuorateError('hsm-library-invalid', describeHsmTokenFailures(invalid));
    }
  }

  /**
   * Runs a round trip on every HSM token and only logs a failure, so that problems that would break sys/init show at
   * start-up. It does not fail, because an initialised server unseals once enough tokens are back.
   */
  async runStartupSelfTest(): Promise<void> {
    try {
      await this.prove(this.settings.encryptMin);
    } catch (error) {
      const reason = isQuorateError(error) ? error.message : 'an unexpected error';
      this.#log('error', `${reason}. Do not initialise a new server until this is fixed: run quorate hsm doctor`);
    }
  }

  /**
   * Runs a round trip on every HSM token.
   * @param needed the number that must succeed.
   * @throws QuorateError `not-ready`; `document-invalid` if the same token is configured twice.
   */
  async prove(needed: number): Promise<void> {
    const results = await this.#group.askAll((token) => token.ask('prove', {}));
    this.#recordKeys(this.#group.enough(results, needed, 'encryption'));
  }

  /**
   * Encrypts under a fresh data key, of which each HSM token encrypts one share.
   * @throws QuorateError `not-ready` if fewer than `encrypt_min` tokens succeed; `document-invalid` if the same token
   * is configured twice.
   */
  async encrypt(plaintext: Uint8Array, aad: Uint8Array): Promise<BlobInfo> {
    const { threshold, encryptMin } = this.settings;
    const random = randomFillSync(new Uint8Array(DATA_KEY_BYTES + NONCE_BYTES));
    const [key, nonce] = [random.subarray(0, DATA_KEY_BYTES), random.slice(DATA_KEY_BYTES)];
    const parts = await splitDataKeyWithShamir(key, this.#tokens.length, threshold);
    try {
      const results = await this.#group.ask<HsmEncryptedDataKeyShare & HsmKeyInSlot>(
        (token, index) =>
          token.ask('wrap', {
            part: parts[index] ?? new Uint8Array(),
            context: buildShareAad(threshold, token.settings.name, nonce),
          }),
        encryptMin,
      );
      const successes = this.#group.enough(results, encryptMin, 'encryption');
      this.#recordKeys(successes);
      const wrapped = encodeEncryptedDataKeyShares(
        threshold,
        successes.map(({ value }) => value),
      );
      const participants: HsmKeysByTokenName = new Map(successes.map(({ token, value }) => [token.name, value]));
      this.#health.encrypted(detectStoredKeyType(plaintext), participants, describeHsmTokenFailures(results));
      const computeId = (tokens: readonly HsmTokenClient[]): string =>
        this.#computeKeyId(tokens, ({ name }) => participants.get(name));
      return {
        ciphertext: encryptData(key, plaintext, { nonce, wrapped, aad }),
        iv: nonce,
        keyId:
          successes.length === this.#tokens.length
            ? (this.#allTokensKeyId ??= computeId(this.#tokens))
            : computeId(successes.map(({ token }) => token)),
        wrappedKey: wrapped,
      };
    } finally {
      key.fill(0);
      for (const part of parts) part.fill(0);
    }
  }

  /**
   * Decrypts with the first HSM tokens that respond, as many as the blob needs. The caller wipes the result.
   * @throws QuorateError `not-ready` (too few tokens), `hsm-decryption-failed` (a bad blob).
   */
  async decrypt(blob: BlobInfo, aad: Uint8Array): Promise<Uint8Array> {
    const envelope = readEnvelope(blob);
    const { plaintext, answers } = await this.#collect(envelope, aad);
    const kind = detectStoredKeyType(plaintext);
    if (kind === undefined) return plaintext;
    const participants = this.#tokens.flatMap((token) => {
      const share = findDataKeySharesForHsmToken(token, envelope)[0];
      return share === undefined ? [] : [[token.name, share] as const];
    });
    const recordResults = this.#health.decrypted(kind, new Map(participants));
    const shareChecks = answers.then((results) => {
      recordResults(new Map(results.flatMap((one) => (isConclusive(one) ? [[one.token.name, 'value' in one]] : []))));
    });
    this.#pendingShareChecks = Promise.all([this.#pendingShareChecks, shareChecks]);
    return plaintext;
  }

  close(): void {
    this.#group.close();
  }

  /**
   * Collects decrypted shares, and resolves as soon as they suffice. Later shares are wiped.
   * @returns the plaintext, and a promise of all HSM tokens' results.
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
      let attempts = Promise.resolve();
      const answers = this.#group.ask(async (token) => {
        const part = await unwrapDataKeyShare(token, envelope, this.#tokens);
        attempts = attempts.then(async () => {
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
        return attempts;
      }, threshold);
      answers
        .then((results) => {
          if (done) return;
          const partCount = parts.length;
          settle();
          this.#group.enough(results, threshold, 'decryption');
          throw new QuorateError(
            'hsm-decryption-failed',
            partCount === 1
              ? "the HSM token decrypted its share, but the result is not the data key: the server's stored data was modified"
              : `${partCount} HSM tokens decrypted their shares, but these do not form the data key: the server's stored data was modified`,
          );
        })
        .catch((error: unknown) => {
          reject(error instanceof Error ? error : new QuorateError('bug', 'decryption failed for an unknown reason'));
        });
    });
  }

  /**
   * Records the keys that the HSM tokens used.
   * @throws QuorateError `document-invalid` if a token is configured twice.
   */
  #recordKeys(answers: readonly HsmTokenCallSuccess<HsmKeyInSlot>[]): void {
    for (const [index, { token, value }] of answers.entries()) {
      const duplicate = answers.slice(0, index).find((other) => isSameToken(other, { token, value }));
      if (duplicate !== undefined) {
        throw new QuorateError(
          'document-invalid',
          `${duplicate.token.name} and ${token.name} are the same token (serial number ${value.serial}), which would hold two shares: configure another token for one of them, or remove it from the seal`,
        );
      }
    }
    for (const { token, value } of answers) {
      if (this.#health.used(token.name, value)) this.#allTokensKeyId = undefined;
    }
  }

  #computeKeyId(
    tokens: readonly HsmTokenClient[],
    keyOf: (token: HsmTokenClient) => HsmKeyReference | undefined,
  ): string {
    return computeSealKeyId(
      this.settings.threshold,
      tokens.map((token) => ({ settings: token.settings, key: keyOf(token) })),
    );
  }
}

/** Reports whether a result shows if the HSM token can decrypt its share. That is unknown for an unavailable token. */
function isConclusive(result: HsmTokenCallResult<unknown>): boolean {
  return 'value' in result || result.code === 'hsm-decryption-failed';
}

/** Compares the slot too, because some libraries report the same serial number, or none, for all their tokens. */
function isSameToken(one: HsmTokenCallSuccess<HsmKeyInSlot>, other: HsmTokenCallSuccess<HsmKeyInSlot>): boolean {
  return (
    one.value.serial === other.value.serial &&
    one.value.slot === other.value.slot &&
    resolveLibraryPath(one.token.settings.lib) === resolveLibraryPath(other.token.settings.lib)
  );
}
