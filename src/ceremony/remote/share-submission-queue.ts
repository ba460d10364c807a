import { sha256 } from '../record/line-format.ts';
import type { CeremonyInvitation } from './invitation.ts';

/**
 * Lets only as many custodians send a share as the threshold needs, when more agree at the same moment. A Raft peer
 * that is joining looks sealed and counts from zero, so it would keep a surplus share in memory after it has opened
 * (OpenBao 2.7.2). Turns only order the custodians and protect nothing, so a request is not signed.
 */

const PREFIX = 'quorate-ready:';
/** The ending of a request's file in a shared folder. */
export const SHARE_QUEUE_REQUEST_FILE_SUFFIX = '.ready';
/** A turn without a receipt passes to the next custodian after this long. */
const TURN_TIMEOUT_MS = 20_000;
/** A custodian who gets no turn for this long sends the share anyway: the channel may have failed. */
export const MAX_SHARE_QUEUE_WAIT_MS = 30_000;

export function buildRequestToJoinShareQueue({ session }: CeremonyInvitation, custodian: string): string {
  return `${PREFIX}${sha256(`${session?.signature ?? ''} ${custodian}`).slice(-32)}`;
}

export const isRequestToJoinShareQueue = (line: string): boolean => line.startsWith(PREFIX);

export class ShareSubmissionQueue {
  readonly #custodians: ReadonlyMap<string, string>;
  readonly #waiting = new Set<string>();
  readonly #grantedAt = new Map<string, number>();

  constructor(invitation: CeremonyInvitation, custodians: readonly string[]) {
    this.#custodians = new Map(custodians.map((name) => [buildRequestToJoinShareQueue(invitation, name), name]));
  }

  get granted(): string[] {
    return [...this.#grantedAt.keys()];
  }

  /** Ignores a request for another invitation. */
  request(line: string): void {
    const name = this.#custodians.get(line.trim());
    if (name !== undefined && !this.#grantedAt.has(name)) this.#waiting.add(name);
  }

  /**
   * Grants turns in the order of the requests.
   * @param answered the custodians whose receipts have arrived, and `missing` the number of shares that they lack.
   * @returns whether it granted one.
   */
  grant(answered: readonly string[], missing: number, now = Date.now()): boolean {
    const pending = [...this.#grantedAt].filter(([name, at]) => !answered.includes(name) && now - at < TURN_TIMEOUT_MS);
    const next = [...this.#waiting].slice(0, Math.max(0, missing - pending.length));
    for (const name of next) {
      this.#waiting.delete(name);
      this.#grantedAt.set(name, now);
    }
    return next.length > 0;
  }
}
