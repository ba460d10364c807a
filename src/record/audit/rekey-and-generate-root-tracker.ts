import * as v from 'valibot';

const OPERATION_CALL = /^(?<operation>.+)\/(?<call>init|attempt|update|verify)$/;
/** A cluster has three kinds of operation, and a log for each audit device of each peer. */
const MAX_TRACKED_OPERATIONS = 1000;
const ANY_LOG = '';

const savedStartsSchema = v.array(v.tuple([v.string(), v.array(v.string())]));

/** The fields of an `AuditedRequest` that identify its operation. */
interface TrackedCall {
  readonly path: string;
  readonly namespace: string;
  readonly nonces: readonly string[];
  readonly opaque: boolean;
  readonly answered: boolean;
  readonly refused: boolean;
}

/**
 * Assigns the shares in a Vault 2 audit log to their operation. Vault 2 logs neither the nonce of a share nor any other
 * field of its request. It runs one operation of each kind at a time and refuses a share for any other nonce, so a share
 * belongs to the last operation of its kind that was started.
 */
export class AuditedKeyOperationTracker {
  /** The HMACs of each operation's start, by kind of operation and log. */
  readonly #starts = new Map<string, readonly string[]>();

  /**
   * Processes one request. Requests must be passed in chronological order.
   * @returns the HMACs of the start of the operation that `call` submits a share to, if the log hides its nonce.
   */
  track(call: TrackedCall, log: string): readonly string[] | undefined {
    const { operation, call: name } = OPERATION_CALL.exec(call.path)?.groups ?? {};
    if (operation === undefined || !call.answered) return undefined;
    // Prefer a start in the same log, because the peers' clocks differ. After a log rotation, the start is in another
    // file.
    const keys = [log, ANY_LOG].map((one) => `${call.namespace} ${operation} ${one}`);
    if (name === 'update' || name === 'verify') {
      return call.opaque ? keys.map((key) => this.#starts.get(key)).find((start) => start !== undefined) : undefined;
    }
    if (call.refused) return undefined;
    for (const key of keys) {
      this.#starts.delete(key);
      if (call.opaque && this.#starts.size < MAX_TRACKED_OPERATIONS) this.#starts.set(key, call.nonces);
    }
    return undefined;
  }

  save(): unknown {
    return this.#starts.size === 0 ? undefined : [...this.#starts];
  }

  restore(saved: unknown): void {
    if (v.is(savedStartsSchema, saved)) for (const [key, start] of saved) this.#starts.set(key, start);
  }
}
