import { randomBytes } from 'node:crypto';
import { isQuorateError, QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import { computeBackoffMs, systemClock } from '../core/retry.ts';
import type { ResponseFields } from '../vault/responses/parse.ts';
import type { VaultRequester } from '../vault/kv/check-and-set.ts';
import { type IdempotencyEntry, IdempotencyStore, type VersionedIdempotencyEntry } from './idempotency-store.ts';
import type { SecretsEngineRoleRequest } from './parse-role-option.ts';

type Store = Pick<IdempotencyStore, 'read' | 'replace' | 'seal' | 'unseal'>;

const POLL_INTERVAL_MS = 300;

/** The stored entry of one idempotency key. Every write is a check-and-set against the version last seen. */
export class IdempotencyKey {
  readonly #open: () => Promise<Store>;
  #store: Store | undefined;
  #version = 0;

  constructor(open: () => Promise<Store>) {
    this.#open = open;
  }

  /** @param names the key and its purpose. They determine the entry's path, so their order and form must not change. */
  static at(session: VaultRequester, names: readonly string[], hint?: string): IdempotencyKey {
    return new IdempotencyKey(() => IdempotencyStore.open(session, names, hint));
  }

  /** Returns the entry for a role with its settings, or undefined if the run has no key. */
  static forRole(
    session: VaultRequester,
    { mount, role, settings }: SecretsEngineRoleRequest,
    key?: string,
  ): IdempotencyKey | undefined {
    if (key === undefined) return undefined;
    return IdempotencyKey.at(session, [mount, role, JSON.stringify([...settings].toSorted()), key]);
  }

  /**
   * Reads and decrypts the entry. Waits for another job's claim until the entry has been unchanged for `waitMs`.
   * @returns undefined if nothing is stored.
   * @throws QuorateError `cancelled`, or an `IdempotencyStore` error.
   */
  async read(
    waitMs = 0,
    signal?: AbortSignal,
  ): Promise<(Omit<IdempotencyEntry, 'box'> & { content: ResponseFields }) | undefined> {
    const store = (this.#store ??= await this.#open());
    let stored: VersionedIdempotencyEntry = await store.read();
    for (let unchangedSince = Date.now(); stored.entry?.state === 'claimed' && Date.now() - unchangedSince < waitMs;) {
      await systemClock.sleep(POLL_INTERVAL_MS, signal);
      if (signal?.aborted === true) {
        throw new QuorateError('cancelled', 'cancelled while waiting for another job with the same idempotency key');
      }
      const { version } = stored;
      stored = await store.read();
      if (stored.version !== version) unchangedSince = Date.now();
    }
    this.#version = stored.version;
    const { entry } = stored;
    if (entry === undefined || entry.state === 'ended') return undefined;
    return { state: entry.state, claim: entry.claim, content: await store.unseal(entry.box) };
  }

  /**
   * Writes the entry.
   * @returns its new random ID, or undefined if another job wrote first.
   * @throws QuorateError as `IdempotencyStore`.
   */
  async write(state: IdempotencyEntry['state'], content?: object): Promise<string | undefined> {
    const store = (this.#store ??= await this.#open());
    const claim = randomBytes(16).toString('hex');
    const box = content === undefined ? '' : await store.seal(content);
    if (!(await store.replace(this.#version, { state, claim, box }))) return undefined;
    this.#version += 1;
    return claim;
  }

  /**
   * Destroys the stored copy of a credential that is no longer needed.
   * @returns false if the copy may still be stored. A conflict counts as success: the other job's write destroyed it.
   */
  async clear(): Promise<boolean> {
    try {
      await this.write('ended');
      return true;
    } catch (error) {
      rethrowUnlessQuorateError(error);
      return false;
    }
  }
}

/** One attempt to issue a credential. */
export interface CredentialIssuanceAttempt<T> {
  /** Stored before `issue`, so that the next job can clean up after a crash. */
  readonly content?: object | undefined;
  /** @param id the ID under which `content` is stored; empty if it is not. */
  issue(id: string): Promise<T>;
  /**
   * Cleans up a claim that yielded no credential.
   * @returns whether everything that `issue` may have created is revoked.
   */
  readonly abandon?: () => Promise<boolean>;
}

/** Callbacks that issue one kind of credential at most once per idempotency key. */
export interface IdempotentIssuanceCallbacks<T> {
  /** Returns the stored credential if it is still valid. */
  restore(content: ResponseFields): Promise<T | undefined>;
  claim(): CredentialIssuanceAttempt<T> | Promise<CredentialIssuanceAttempt<T>>;
  /** Handles another job's claim: either continues it, or revokes its leftovers and returns undefined. */
  readonly takeOver?: (content: ResponseFields) => Promise<CredentialIssuanceAttempt<T> | undefined>;
  /** The time to wait for another job before taking over its claim. Default 0. */
  readonly claimWaitMs?: number;
  serialize(credential: T): object;
  /** Revokes a new credential that could not be stored. */
  discard(credential: T): Promise<unknown>;
  readonly signal?: AbortSignal | undefined;
}

const MAX_ROUNDS = 8;
/** With six attempts, the delays cover a failover of about ten seconds. */
const MAX_LOST_REPLIES = 6;
const LOST_REPLY_BACKOFF = { firstDelayMs: 500, maxDelayMs: 8_000 };

/**
 * Returns the key's stored credential while it is valid, and otherwise issues and stores a new one. Of concurrent jobs, the
 * first to store its credential wins, and the others revoke theirs. A lost reply is retried if its claim can be revoked.
 * @param key undefined to issue without storing.
 * @throws QuorateError `idempotency-busy`, `usage` (the token has no entity), `cancelled`; as `issuance`.
 */
export async function issueCredentialIdempotently<T>(
  key: IdempotencyKey | undefined,
  issuance: IdempotentIssuanceCallbacks<T>,
): Promise<T> {
  const { signal } = issuance;
  for (let [round, lostResponses] = [0, 0]; round < MAX_ROUNDS + lostResponses; round += 1) {
    const stored = await key?.read(issuance.claimWaitMs, signal);
    const restored = stored?.state === 'issued' ? await issuance.restore(stored.content) : undefined;
    if (restored !== undefined) return restored;

    const resumedAttempt = stored?.state === 'claimed' ? await issuance.takeOver?.(stored.content) : undefined;
    const claim = resumedAttempt ?? (await issuance.claim());
    let id = resumedAttempt === undefined ? '' : stored?.claim;
    let credential: T;
    try {
      if (id === '' && key !== undefined && claim.content !== undefined) id = await key.write('claimed', claim.content);
      if (id === undefined) {
        await claim.abandon?.();
        continue;
      }
      credential = await claim.issue(id);
    } catch (error) {
      const isRevoked = (await claim.abandon?.()) === true;
      // The next job need not wait for this claim.
      if (isRevoked && id !== '') await key?.clear();
      if (!isRevoked || !isQuorateError(error, 'credential-reply-lost')) throw error;
      lostResponses += 1;
      if (lostResponses === MAX_LOST_REPLIES) throw error;
      await systemClock.sleep(computeBackoffMs(LOST_REPLY_BACKOFF, lostResponses), signal);
      if (signal?.aborted === true) throw new QuorateError('cancelled', 'interrupted before a credential was issued');
      continue;
    }

    let isStored = false;
    try {
      isStored = key === undefined || (await key.write('issued', issuance.serialize(credential))) !== undefined;
    } finally {
      if (!isStored) await issuance.discard(credential);
    }
    if (isStored) return credential;
  }
  throw new QuorateError(
    'idempotency-busy',
    'cannot get a credential: other jobs keep using the same idempotency key',
    {
      hint: 'Give each job a unique idempotency key, for example by appending its matrix index.',
    },
  );
}
