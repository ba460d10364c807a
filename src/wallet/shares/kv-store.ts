import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { updateKvV2Entry, readKvV2Entry, type KvV2Location } from '../../vault/kv/check-and-set.ts';
import { type ShareHeader, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  type EpochStatementType,
  type PublishedEpochStatement,
  publishedEpochStatementSchema,
  type Wallet,
} from './share-version-state.ts';
import { addSignedStatements } from './merge-signed-statements.ts';
import { LargeShareStore, type StoredShareEnvelope, storedShareEnvelopeSchema } from './chunked-share-storage.ts';
import type { NodeShareStore } from './mpc-node-types.ts';
import { parseSignedNodeStatement, type SignedNodeStatement } from './signed-node-statement.ts';

/** Size limit of the list for inline envelopes. It leaves room for the items of envelopes that are stored in parts. */
const MAX_INLINE_CHARACTERS = 768 << 10;
/** Fits a share of 256 KiB. Every boot reads the whole list, so larger shares are always stored in parts. */
const MAX_INLINE_ENVELOPE_CHARACTERS = 380 << 10;

/**
 * Versions up to 47e7b612 reject a list with an unknown kind, but ignore a statement that they cannot verify. So that
 * nodes that are not yet upgraded still boot, newer kinds are stored as `retired`, with the kind prefixed to the text.
 */
const PREFIXED_KINDS: readonly EpochStatementType[] = ['confirmed', 'backed-up', 'readable'];

const envelopesSchema = v.strictObject({ envelopes: v.array(storedShareEnvelopeSchema) });
const listSchema = v.array(v.pipe(publishedEpochStatementSchema, v.transform(fromStored)));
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
export function getSignedStatementsKvPath(mount: string, wallet: string): KvV2Location {
  return { mount, path: `${wallet}/statements` };
}

/** Creates a node's share store in the KV version 2 mount of its cluster or namespace. */
export function createKvShareStore(
  session: PeerSession,
  mount: string,
  wallet: Wallet,
  signal?: AbortSignal,
): NodeShareStore {
  const envelopes = getEncryptedSharesKvPath(mount, wallet.name);
  const statements = getSignedStatementsKvPath(mount, wallet.name);
  const before = getStatementCache(wallet);
  /** The last result, cached because most reads return unchanged data. */
  let last: { readonly data: unknown; readonly list: readonly PublishedEpochStatement[] } | undefined;
  const parts = new LargeShareStore(session, mount, wallet.name, signal);
  const list = async (): Promise<readonly StoredShareEnvelope[]> =>
    parseEnvelopes((await readKvV2Entry(session, envelopes, signal)).data);
  const amend = (
    change: (there: readonly StoredShareEnvelope[]) => Promise<readonly StoredShareEnvelope[]>,
  ): Promise<void> =>
    updateKvV2Entry(
      session,
      envelopes,
      async (data) => {
        const there = parseEnvelopes(data);
        const all = await change(there);
        return isDeepStrictEqual(all, there) ? undefined : { envelopes: all };
      },
      signal,
    );
  const put = (epoch: number, envelope: SignedNodeStatement, replace: boolean): Promise<void> => {
    let item: StoredShareEnvelope | undefined;
    return amend(async (there) => {
      const others = there.filter((one) => getEnvelopeEpoch(one) !== epoch);
      item ??= fitsInline(others, envelope) ? envelope : await parts.write(envelope);
      return addEncryptedShareToList(wallet.name, replace ? others : there, epoch, item);
    });
  };
  return {
    headers: async () => (await list()).map(getEnvelopeHeader),
    envelopes: async (epochs) => {
      const whole: SignedNodeStatement[] = [];
      for (const one of await list()) {
        const envelope = epochs?.includes(getEnvelopeEpoch(one)) === false ? undefined : await parts.read(one);
        if (envelope !== undefined) whole.push(envelope);
      }
      return whole;
    },
    addEnvelope: (epoch, envelope) => put(epoch, envelope, false),
    replaceEnvelope: (epoch, envelope) => put(epoch, envelope, true),
    dropEnvelope: (epoch) =>
      amend(async (there) => {
        const left = there.filter((one) => getEnvelopeEpoch(one) !== epoch);
        // Delete the parts first: while the item is still in the list, a retry finds them again.
        if (there.some((one) => getEnvelopeEpoch(one) === epoch && one.parts !== undefined))
          await parts.deleteUnused(epoch, left);
        return left;
      }),
    statements: async () => {
      const { data } = await readKvV2Entry(session, statements, signal);
      if (last === undefined || !isDeepStrictEqual(last.data, data))
        last = { data, list: parseStatements(data, before) };
      return last.list;
    },
    publish: (more) =>
      updateKvV2Entry(
        session,
        statements,
        (data) => {
          const there = parseStatements(data, before);
          const all = addSignedStatements(wallet, there, more);
          return isDeepStrictEqual(all, there) ? undefined : serialiseSignedStatements(all);
        },
        signal,
      ),
  };
}

export function serialiseSignedStatements(statements: readonly PublishedEpochStatement[]): {
  readonly statements: string;
} {
  return { statements: JSON.stringify(statements.map(toStored)) };
}

function toStored(one: PublishedEpochStatement): PublishedEpochStatement {
  return PREFIXED_KINDS.includes(one.kind) ? { ...one, kind: 'retired', text: `${one.kind} ${one.text}` } : one;
}

function fromStored(one: PublishedEpochStatement): PublishedEpochStatement {
  const kind = one.kind === 'retired' ? PREFIXED_KINDS.find((name) => one.text.startsWith(`${name} `)) : undefined;
  return kind === undefined ? one : { ...one, kind, text: one.text.slice(kind.length + 1) };
}

function fitsInline(others: readonly StoredShareEnvelope[], { text }: SignedNodeStatement): boolean {
  const total = others.reduce((sum, one) => sum + one.text.length, text.length);
  return text.length <= MAX_INLINE_ENVELOPE_CHARACTERS && total <= MAX_INLINE_CHARACTERS;
}

/**
 * Returns the list with `envelope` added, or `there` itself if it already contains the envelope.
 * @throws QuorateError `epoch-conflict` if a different envelope of that epoch is stored.
 */
export function addEncryptedShareToList(
  wallet: string,
  there: readonly SignedNodeStatement[],
  epoch: number,
  envelope: SignedNodeStatement,
): readonly SignedNodeStatement[] {
  const same = there.find((one) => getEnvelopeEpoch(one) === epoch);
  if (same?.text === envelope.text) return there;
  if (same !== undefined) {
    throw new QuorateError('epoch-conflict', `${wallet}: a different share is already stored for epoch ${epoch}`, {
      hint: "Run quorate shares status to see each node's progress.",
    });
  }
  return [...there, envelope].sort((a, b) => getEnvelopeEpoch(a) - getEnvelopeEpoch(b));
}

function parseEnvelopes(data: unknown): readonly StoredShareEnvelope[] {
  return data === undefined ? [] : parseKvEntry(envelopesSchema, data, 'envelopes').envelopes;
}

function parseStatements(data: unknown, before: StatementCache): readonly PublishedEpochStatement[] {
  return data === undefined
    ? []
    : parseKvEntry(statementsSchema, data, 'statements').statements.map((one) => before.same(one));
}

/**
 * Interns a wallet's statements. All KV stores hold the same statements and are read repeatedly, and
 * `isStatementSignedWithKey` and `parseSignedNodeStatement` cache their results by object identity.
 */
class StatementCache {
  readonly #bySignature = new Map<string, PublishedEpochStatement>();
  #characters = 0;

  same(one: PublishedEpochStatement): PublishedEpochStatement {
    const known = this.#bySignature.get(one.signature);
    if (known !== undefined && isDeepStrictEqual(known, one)) return known;
    this.#characters += one.text.length;
    if (this.#characters > MAX_CACHED_CHARACTERS) {
      this.#bySignature.clear();
      this.#characters = one.text.length;
    }
    this.#bySignature.set(one.signature, one);
    return one;
  }
}

/** Enough for 32 KV stores, each of which holds up to a million characters. */
const MAX_CACHED_CHARACTERS = 1 << 25;
const statementCaches = new WeakMap<Wallet, StatementCache>();

function getStatementCache(wallet: Wallet): StatementCache {
  const known = statementCaches.get(wallet) ?? new StatementCache();
  statementCaches.set(wallet, known);
  return known;
}

function parseKvEntry<S extends v.GenericSchema>(schema: S, data: unknown, what: string): v.InferOutput<S> {
  const result = v.safeParse(schema, data);
  if (result.success) return result.output;
  throw new QuorateError('statement-invalid', `the node's KV store does not contain a valid list of ${what}`, {
    hint: 'Another client has written to the KV store. Restore the previous KV version, and check the policies.',
  });
}

function getEnvelopeHeader(envelope: SignedNodeStatement): ShareHeader {
  return parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope).header;
}

function getEnvelopeEpoch(envelope: SignedNodeStatement): number {
  return getEnvelopeHeader(envelope).epoch;
}
