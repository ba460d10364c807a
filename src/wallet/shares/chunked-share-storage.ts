import * as v from 'valibot';
import { mapConcurrent } from '../../core/map-concurrent.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { updateKvV2Entry, readKvV2Entry, type KvV2Location } from '../../vault/kv/check-and-set.ts';
import { sha256OfText, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  parseNodeStatement,
  type SignedNodeStatement,
  signedNodeStatementSchema,
  serialiseNodeStatement,
} from './sign-and-parse-status-statement.ts';

/*
 * Integrated storage limits an entry to 1 MiB, so the ciphertext of a large share is stored in entries of its own. The
 * rest of the envelope stays in the list. Without the encapsulated key in that rest the parts cannot be decrypted, so
 * access to the list is still the only way to a share.
 */

const PART_CHARACTERS = 512 << 10;
const MAX_PARTS = 12;
const CONCURRENT_PARTS = 4;

/** An item of the list of envelopes. With `parts`, the ciphertext in its text is empty. */
export const storedShareEnvelopeSchema = v.strictObject({
  ...signedNodeStatementSchema.entries,
  parts: v.exactOptional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_PARTS))),
});
export type StoredShareEnvelope = v.InferOutput<typeof storedShareEnvelopeSchema>;

const partSchema = v.strictObject({ part: v.string() });

export class LargeShareStore {
  readonly #session: PeerSession;
  readonly #mount: string;
  readonly #wallet: string;
  readonly #signal: AbortSignal | undefined;

  constructor(session: PeerSession, mount: string, wallet: string, signal?: AbortSignal) {
    this.#session = session;
    this.#mount = mount;
    this.#wallet = wallet;
    this.#signal = signal;
  }

  /** Writes the parts and reads them back. @returns the item for the list, which is written after them. */
  async write(envelope: SignedNodeStatement): Promise<StoredShareEnvelope> {
    const { ciphertext, ...rest } = parseNodeStatement(SHARE_ENVELOPE_FORMAT, envelope.text);
    const parts = Math.ceil(ciphertext.length / PART_CHARACTERS);
    const stored = {
      ...envelope,
      text: serialiseNodeStatement(SHARE_ENVELOPE_FORMAT, { ...rest, ciphertext: '' }),
      parts,
    };
    await mapConcurrent([...listPartNames(stored).entries()], CONCURRENT_PARTS, ([index, name]) => {
      const entry = { part: ciphertext.slice(index * PART_CHARACTERS, (index + 1) * PART_CHARACTERS) };
      const change = (data: unknown): object | undefined => (readPart(data) === entry.part ? undefined : entry);
      return updateKvV2Entry(this.#session, this.#getPartLocation(name), change, this.#signal);
    });
    return stored;
  }

  /** Reassembles an envelope, or returns undefined if a part is missing. The signature covers the parts. */
  async read(stored: StoredShareEnvelope): Promise<SignedNodeStatement | undefined> {
    if (stored.parts === undefined) return stored;
    const parts = await mapConcurrent(listPartNames(stored), CONCURRENT_PARTS, async (name) =>
      readPart((await readKvV2Entry(this.#session, this.#getPartLocation(name), this.#signal)).data),
    );
    if (parts.includes(undefined)) return undefined;
    const text = JSON.stringify({
      ...parseNodeStatement(SHARE_ENVELOPE_FORMAT, stored.text),
      ciphertext: parts.join(''),
    });
    return { node: stored.node, text, signature: stored.signature };
  }

  /** Deletes the parts of epochs up to `epoch` that no item of `keptEnvelopes` needs, including those of interrupted writes. */
  async deleteUnused(epoch: number, keptEnvelopes: readonly StoredShareEnvelope[]): Promise<void> {
    const folder = `${this.#mount}/metadata/${this.#wallet}/parts`;
    const neededParts = new Set(keptEnvelopes.flatMap(listPartNames));
    const options = { signal: this.#signal };
    try {
      const unused = (await this.#session.list(`${folder}/`, options)).filter(
        (name) => /^\d+-[0-9a-f]+-\d+$/.test(name) && Number.parseInt(name, 10) <= epoch && !neededParts.has(name),
      );
      await mapConcurrent(unused, CONCURRENT_PARTS, (name) => this.#session.delete(`${folder}/${name}`, options));
    } catch (error) {
      if (!isQuorateError(error, 'denied')) throw error;
      throw new QuorateError('denied', error.message, { hint: this.#getPolicyHint() });
    }
  }

  #getPartLocation(name: string): KvV2Location {
    return { mount: this.#mount, path: `${this.#wallet}/parts/${name}`, hint: this.#getPolicyHint() };
  }

  #getPolicyHint(): string {
    return `Large key shares are stored in parts, which the node's policy must allow: run quorate shares setup ${this.#wallet}.`;
  }
}

/**
 * Returns the parts' names. They are unique to the envelope, so a retry never overwrites an earlier attempt's parts.
 */
function listPartNames({ text, parts = 0 }: StoredShareEnvelope): string[] {
  if (parts === 0) return [];
  const prefix = `${parseNodeStatement(SHARE_ENVELOPE_FORMAT, text).header.epoch}-${sha256OfText(text).slice(0, 16)}`;
  return Array.from({ length: parts }, (_, index) => `${prefix}-${index + 1}`);
}

function readPart(data: unknown): string | undefined {
  const result = v.safeParse(partSchema, data);
  return result.success ? result.output.part : undefined;
}
