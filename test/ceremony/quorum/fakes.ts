import type { CeremonyContext } from '../../../src/ceremony/engine/ceremony-kind.ts';
import type {
  ShareSubmissionResponse,
  QuorumOperation,
  ShareSubmissionProgress,
} from '../../../src/ceremony-protocol/operations/share-submission-types.ts';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import type { Share } from '../../../src/ceremony-protocol/shares/share.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { Secret } from '../../../src/core/secret.ts';

/** What goes wrong with one share on its way: the request is lost, or the reply, or the server says this. */
export type Fault = 'request lost' | 'reply lost' | ShareSubmissionResponse;

/** A server that behaves as real ones do, with one operation that takes shares. Shares whose x is above 7f are wrong. */
export class FakeOperation implements QuorumOperation {
  readonly peer = 'vault-1';
  readonly request = 'PUT sys/fake/update';
  readonly knowsShares: boolean;
  readonly vanishes: boolean;
  /** All that was sent, by x and nonce. */
  readonly sent: string[] = [];
  readonly shares: Share[] = [];
  readonly faults: (Fault | undefined)[];
  leads = true;
  nonce = 'a-nonce-1';
  state: ShareSubmissionProgress['state'] = 'collecting';
  counted: string[] = [];
  readonly required: number;

  constructor({
    required = 2,
    faults = [],
    knowsShares = true,
    vanishes = false,
  }: {
    readonly required?: number;
    readonly faults?: (Fault | undefined)[];
    readonly knowsShares?: boolean;
    readonly vanishes?: boolean;
  } = {}) {
    this.required = required;
    this.faults = faults;
    this.knowsShares = knowsShares;
    this.vanishes = vanishes;
  }

  status(): Promise<ShareSubmissionProgress> {
    if (!this.leads) return Promise.reject(new QuorateError('leader-changed', 'vault-1 no longer leads'));
    const { state, nonce, required, counted } = this;
    return Promise.resolve({ state, nonce, progress: counted.length, required });
  }

  give(share: Share, nonce: string): Promise<ShareSubmissionResponse> {
    this.sent.push(`${share.x} ${nonce}`);
    this.shares.push(share);
    const fault = this.faults.shift();
    const lost: ShareSubmissionResponse = { kind: 'unclear', code: 'server-timeout', why: 'no answer' };
    if (fault === 'request lost') return Promise.resolve(lost);
    if (fault !== undefined && fault !== 'reply lost') {
      if (fault.kind === 'wrong set') this.counted = [];
      return Promise.resolve(fault);
    }
    const answer = this.take(share.x, nonce);
    return Promise.resolve(fault === 'reply lost' ? lost : answer);
  }

  take(x: string, nonce = this.nonce): ShareSubmissionResponse {
    if (this.state === 'gone' || nonce !== this.nonce) return { kind: 'gone' };
    if (this.state === 'complete') return { kind: 'ended' };
    if (this.knowsShares && this.counted.includes(x)) return { kind: 'again' };
    this.counted.push(x);
    if (this.counted.length < this.required) return { kind: 'counted', progress: this.counted.length };
    if (this.counted.some((one) => one > '7f')) {
      this.counted = [];
      return { kind: 'wrong set' };
    }
    this.state = this.vanishes ? 'gone' : 'complete';
    return { kind: 'complete', made: { encoded: 'made' } };
  }

  cancel(nonce: string): Promise<void> {
    if (nonce === this.nonce) {
      this.nonce = `a-nonce-${Number(nonce.slice('a-nonce-'.length)) + 1}`;
      this.counted = [];
    }
    return Promise.resolve();
  }
}

/** Who gives which share, by its x; a function is called first, and null leaves. */
export type Giver = string | null | (() => string | null);

export interface FakeRun {
  readonly run: CeremonyContext;
  readonly events: readonly RecordLine[];
  readonly said: readonly string[];
  /** Codes of what givers were told. */
  readonly refused: readonly string[];
}

export function fakeRun(givers: readonly Giver[], parts: Partial<CeremonyContext> = {}): FakeRun {
  const events: RecordLine[] = [];
  const said: string[] = [];
  const refused: string[] = [];
  const queue = [...givers];
  const run = {
    cluster: { name: 'prod', peers: [] },
    signal: new AbortController().signal,
    events,
    record: (event: RecordEvent) => {
      events.push(event as unknown as RecordLine);
      return Promise.resolve();
    },
    people: {
      say: (line: string) => said.push(line),
      refused: (error: QuorateError) => Promise.resolve(refused.push(error.code)),
      nextShare: () => {
        const next = queue.shift() ?? null;
        const x = typeof next === 'function' ? next() : next;
        return Promise.resolve(x === null ? null : { text: Secret.fromText(`${'ab'.repeat(32)}${x}`) });
      },
    },
    ...parts,
  } as unknown as CeremonyContext;
  return { run, events, said, refused };
}
