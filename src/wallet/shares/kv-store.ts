import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { updateKvV2Entry, readKvV2Entry, type KvV2Location } from '../../vault/kv/check-and-set.ts';
import { type ShareHeader, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  type ShareStatusStatementType,
  type PublishedShareStatusStatement,
  publishedShareStatusStatementSchema,
  type Wallet,
} from './share-version-state.ts';
import { addShareStatusStatements } from './merge-share-status-statements.ts';
import { LargeShareStore, type StoredShareEnvelope, storedShareEnvelopeSchema } from './chunked-share-storage.ts';
import type { NodeShareStore } from './mpc-node-types.ts';
import { parseSignedNodeStatement, type SignedNodeStatement } from './sign-and-parse-status-statement.ts';

/** Size limit of the list for inline envelopes. It leaves room for the items of envelopes that are stored in parts. */
const MAX_INLINE_CHARACTERS = 768 << 10;
/** Fits a share of 256 KiB. Every boot reads the whole list, so larger shares are always stored in parts. */
const MAX_INLINE_ENVELOPE_CHARACTERS = 380 << 10;

/**
 * Versions up to 47e7b612 reject a list with an unknown kind, but ignore a statement that they cannot verify. So that
 * nodes that are not yet upgraded still boot, newer kinds are stored as `retired`, with the kind prefixed to the text.
 */
const PREFIXED_KINDS: readonly ShareStatusStatementType[] = [
  'confirmed',
  'backed-up',
  'readable',
  'read-back',
  'trial-restore',
  'closed',
];

const envelopesSchema = v.strictObject({ envelopes: v.array(storedShareEnvelopeSchema) });
const listSchema = v.array(v.pipe(publishedShareStatusStatementSchema, v.transform(fromStored)));
/**
 * Stored as one JSON string, as servers limit the strings per request (1000 in OpenBao 2.7.2). An array is also read.
 */
const statementsSchema = v.strictObject({
  statements: v.union([v.pipe(v.string(), v.parseJson(), listSchema), listSchema]),
});

/** Returns the location of a node's envelopes for one wallet. Only the node writes there. */
export function getEncryptedSharesKvPath(mount: string, wallet: string): KvV2Location {
  return { mount, path: `${wallet}/envelopes` };
}

/** Returns the location of the signed statements of all of a wallet's nodes. The node and the operator write there. */
export function getShareStatusStatementsKvPath(mount: string, wallet: string): KvV2Location {
  return { mount, path: `${wallet}/statements` };
}

/** Creates a node's share store in the KV version 2 mount of its cluster or namespace. */
export function createKvShareStore(
  session: PeerSession,
  mount: string,
  wallet: Wallet,
  signal?: AbortSignal,
): NodeShareStore {
  const envelopesLocation = getEncryptedSharesKvPath(mount, wallet.name);
  const statementsLocation = getShareStatusStatementsKvPath(mount, wallet.name);
  const cache = getStatementCache(wallet);
  /** The last result, cached because most reads return unchanged data. */
  let lastRead: { readonly data: unknown; readonly list: readonly PublishedShareStatusStatement[] } | undefined;
  const partStore = new LargeShareStore(session, mount, wallet.name, signal);
  const list = async (): Promise<readonly StoredShareEnvelope[]> =>
    parseEnvelopes((await readKvV2Entry(session, envelopesLocation, signal)).data);
  const updateEnvelopes = (
    change: (existing: readonly StoredShareEnvelope[]) => Promise<readonly StoredShareEnvelope[]>,
  ): Promise<void> =>
    updateKvV2Entry(
      session,
      envelopesLocation,
      async (data) => {
        const existing = parseEnvelopes(data);
        const updated = await change(existing);
        return isDeepStrictEqual(updated, existing) ? undefined : { envelopes: updated };
      },
      signal,
    );
  const put = (epoch: number, envelope: SignedNodeStatement, replace: boolean): Promise<void> => {
    let item: StoredShareEnvelope | undefined;
    return updateEnvelopes(async (existing) => {
      const others = existing.filter((one) => getEnvelopeEpoch(one) !== epoch);
      item ??= fitsInline(others, envelope) ? envelope : await partStore.write(envelope);
      return addEncryptedShareToList(wallet.name, replace ? others : existing, epoch, item);
    });
  };
  return {
    headers: async () => (await list()).map(getEnvelopeHeader),
    envelopes: async (epochs) => {
      const assembled: SignedNodeStatement[] = [];
      for (const one of await list()) {
        const envelope = epochs?.includes(getEnvelopeEpoch(one)) === false ? undefined : await partStore.read(one);
        if (envelope !== undefined) assembled.push(envelope);
      }
      return assembled;
    },
    addEnvelope: (epoch, envelope) => put(epoch, envelope, false),
    replaceEnvelope: (epoch, envelope) => put(epoch, envelope, true),
    dropEnvelope: (epoch) =>
      updateEnvelopes(async (existing) => {
        const remaining = existing.filter((one) => getEnvelopeEpoch(one) !== epoch);
        // Delete the parts first: while the item is still in the list, a retry finds them again.
        if (existing.some((one) => getEnvelopeEpoch(one) === epoch && one.parts !== undefined))
          await partStore.deleteUnused(epoch, remaining);
        return remaining;
      }),
    statements: async () => {
      const { data } = await readKvV2Entry(session, statementsLocation, signal);
      if (lastRead === undefined || !isDeepStrictEqual(lastRead.data, data))
        lastRead = { data, list: parseStatements(data, cache) };
      return lastRead.list;
    },
    publish: (newStatements) =>
      updateKvV2Entry(
        session,
        statementsLocation,
        (data) => {
          const existing = parseStatements(data, cache);
          const updated = addShareStatusStatements(wallet, existing, newStatements);
          return isDeepStrictEqual(updated, existing) ? undefined : serialiseShareStatusStatements(updated);
        },
        signal,
      ),
  };
}

export function serialiseShareStatusStatements(statements: readonly PublishedShareStatusStatement[]): {
  readonly statements: string;
} {
  return { statements: JSON.stringify(statements.map(toStored)) };
}

function toStored(statement: PublishedShareStatusStatement): PublishedShareStatusStatement {
  return PREFIXED_KINDS.includes(statement.kind)
    ? { ...statement, kind: 'retired', text: `${statement.kind} ${statement.text}` }
    : statement;
}

function fromStored(statement: PublishedShareStatusStatement): PublishedShareStatusStatement {
  const kind =
    statement.kind === 'retired' ? PREFIXED_KINDS.find((name) => statement.text.startsWith(`${name} `)) : undefined;
  return kind === undefined ? statement : { ...statement, kind, text: statement.text.slice(kind.length + 1) };
}

function fitsInline(others: readonly StoredShareEnvelope[], { text }: SignedNodeStatement): boolean {
  const total = others.reduce((sum, one) => sum + one.text.length, text.length);
  return text.length <= MAX_INLINE_ENVELOPE_CHARACTERS && total <= MAX_INLINE_CHARACTERS;
}

/**
 * Returns the list with `envelope` added, or `existing` itself if it already contains the envelope.
 * @throws QuorateError `epoch-conflict` if a different envelope of that epoch is stored.
 */
export function addEncryptedShareToList(
  wallet: string,
  existing: readonly SignedNodeStatement[],
  epoch: number,
  envelope: SignedNodeStatement,
): readonly SignedNodeStatement[] {
  const sameEpochEnvelope = existing.find((statement) => getEnvelopeEpoch(statement) === epoch);
  if (sameEpochEnvelope?.text === envelope.text) return existing;
  if (sameEpochEnvelope !== undefined) {
    throw new QuorateError(
      'epoch-conflict',
      `${wallet}: a different share is already stored for key share epoch ${epoch}`,
      {
        hint: "Run quorate shares status to see each node's progress.",
      },
    );
  }
  return [...existing, envelope].sort((a, b) => getEnvelopeEpoch(a) - getEnvelopeEpoch(b));
}

function parseEnvelopes(data: unknown): readonly StoredShareEnvelope[] {
  return data === undefined ? [] : parseKvEntry(envelopesSchema, data, 'envelopes').envelopes;
}

function parseStatements(data: unknown, cache: StatementCache): readonly PublishedShareStatusStatement[] {
  return data === undefined
    ? []
    : parseKvEntry(statementsSchema, data, 'statements').statements.map((one) => cache.same(one));
}

/**
 * Interns a wallet's statements. All KV stores hold the same statements and are read repeatedly, and
 * `isStatementSignedWithKey` and `parseSignedNodeStatement` cache their results by object identity.
 */
class StatementCache {
  readonly #bySignature = new Map<string, PublishedShareStatusStatement>();
  #characters = 0;

  same(statement: PublishedShareStatusStatement): PublishedShareStatusStatement {
    const cached = this.#bySignature.get(statement.signature);
    if (cached !== undefined && isDeepStrictEqual(cached, statement)) return cached;
    this.#characters += statement.text.length;
    if (this.#characters > MAX_CACHED_CHARACTERS) {
      this.#bySignature.clear();
      this.#characters = statement.text.length;
    }
    this.#bySignature.set(statement.signature, statement);
    return statement;
  }
}

/** Enough for 32 KV stores, each of which holds up to a million characters. */
const MAX_CACHED_CHARACTERS = 1 << 25;
const statementCaches = new WeakMap<Wallet, StatementCache>();

function getStatementCache(wallet: Wallet): StatementCache {
  const cache = statementCaches.get(wallet) ?? new StatementCache();
  statementCaches.set(wallet, cache);
  return cache;
}

function parseKvEntry<S extends v.GenericSchema>(schema: S, data: unknown, entryName: string): v.InferOutput<S> {
  const result = v.safeParse(schema, data);
  if (result.success) return result.output;
  throw new QuorateError('statement-invalid', `the node's KV store does not contain a valid list of ${entryName}`, {
    hint: 'Another client has written to the KV store. Restore the previous KV version, and check the policies.',
  });
}

function getEnvelopeHeader(envelope: SignedNodeStatement): ShareHeader {
  return parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope).header;
}

function getEnvelopeEpoch(envelope: SignedNodeStatement): number {
  return getEnvelopeHeader(envelope).epoch;
}
