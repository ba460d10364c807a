import { concatBytes } from '../bytes.ts';

/** Collects up to `limit` bytes of a stream and wipes the chunks that it copied. */
export class OutputCapture {
  readonly #limit: number;
  #chunks: Buffer[] = [];
  #size = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Appends a chunk. Returns false if it was truncated at the limit. */
  add(chunk: Buffer): boolean {
    const remaining = this.#limit - this.#size;
    const part = chunk.subarray(0, remaining);
    this.#chunks.push(part);
    this.#size += part.length;
    return chunk.length <= remaining;
  }

  bytes(): Uint8Array {
    return concatBytes(this.#chunks);
  }

  wipe(): void {
    for (const chunk of this.#chunks) chunk.fill(0);
    this.#chunks = [];
    this.#size = 0;
  }
}
