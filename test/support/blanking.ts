import { isRecord } from '../../src/vault/responses/field-reader.ts';
import type { Reply, Watcher } from './cutting-proxy.ts';

/*
 * Alters the informational fields of a real server's replies, for a proxy. A field is informational unless it is listed
 * here, so a field that a later server adds is covered too.
 */

/** The replies that report a state, with the fields without which nobody can know that state. */
const ESSENTIAL: readonly (readonly [path: RegExp, fields: string])[] = [
  [/sys\/(?:seal-status|unseal)$/, 'type initialized sealed t n progress nonce migration recovery_seal'],
  [/sys\/health$/, 'initialized sealed standby'],
  [/sys\/leader$/, 'ha_enabled is_self'],
  [/sys\/init$/, 'initialized keys_base64 recovery_keys_base64 root_token'],
  [
    /sys\/generate-root.*\/(?:attempt|update)$/,
    'started nonce progress required complete encoded_token otp otp_length pgp_fingerprint',
  ],
  [
    /sys\/(?:rotate|rekey).*\/(?:init|update|verify)$/,
    'started nonce t n progress required complete keys_base64 pgp_fingerprints verification_nonce',
  ],
  [/auth\/token\/lookup-(?:self|accessor)$/, 'accessor policies'],
  [/sys\/storage\/raft\/autopilot\/state$/, 'healthy failure_tolerance servers'],
];

/** Of every reply that has an envelope. */
const ENVELOPE = ['request_id', 'lease_id', 'renewable', 'lease_duration', 'warnings', 'mount_type'];

/** The ways in which a field is spoiled; undefined leaves it out. */
export const SPOILERS = {
  'blank': (value: unknown): unknown => (typeof value === 'string' ? '' : typeof value === 'number' ? 0 : null),
  'missing': (): unknown => undefined,
  'of another type': (value: unknown): unknown => (typeof value === 'string' ? 7 : 'seven'),
  'unfit for a record': (): unknown => `\u001b[2J\n${'c0ffee'.repeat(100)}`,
} as const;

export class Blanking {
  /** The fields that were spoiled since `arm`, such as `sys/health version`. */
  readonly spoiled = new Set<string>();
  #order:
    | { readonly from: RegExp; readonly spoil: (value: unknown) => unknown; readonly turn: number | 'all' }
    | undefined;
  #isActive = false;

  /** From the first request that `from` matches on, spoils the `turn`-th informational field of every reply, or all. */
  arm(from: RegExp, how: keyof typeof SPOILERS, turn: number | 'all'): void {
    this.#order = { from, spoil: SPOILERS[how], turn };
    this.#isActive = false;
    this.spoiled.clear();
  }

  disarm(): void {
    this.#order = undefined;
  }

  readonly watcher: Watcher = (request) => {
    this.#isActive ||= this.#order?.from.test(request) === true;
    return this.#isActive ? { kind: 'edited', edit: (reply) => this.#edit(request, reply) } : undefined;
  };

  #edit(request: string, reply: Reply): Reply {
    if (this.#order === undefined || reply.headers['content-type'] !== 'application/json' || reply.body.length === 0) {
      return reply;
    }
    const { spoil, turn } = this.#order;
    const whole = JSON.parse(reply.body.toString()) as Record<string, unknown>;
    if ('errors' in whole) return reply;
    const hasEnvelope = 'request_id' in whole;
    const payload = (hasEnvelope && isRecord(whole['data']) ? whole['data'] : whole) as Record<string, unknown>;
    const essential = ESSENTIAL.find(([path]) => path.test(request))?.[1].split(' ');
    const own = essential === undefined ? [] : Object.keys(payload).filter((name) => !essential.includes(name));
    for (const [holder, names] of [
      [payload, own],
      [whole, hasEnvelope ? ENVELOPE : []],
    ] as const) {
      for (const name of turn === 'all' ? names : names.slice(turn, turn + 1)) {
        holder[name] = spoil(holder[name]);
        this.spoiled.add(`${request.split(' ')[1] ?? ''} ${name}`);
      }
    }
    const body = Buffer.from(JSON.stringify(whole));
    return { ...reply, headers: { ...reply.headers, 'content-length': body.length.toString() }, body };
  }
}
