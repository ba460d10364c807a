import { omitUndefined } from '../../core/omit-undefined.ts';
import { createHmac, randomBytes } from 'node:crypto';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { HsmToken } from '../pkcs11/token.ts';
import type { Pkcs11Library } from '../pkcs11/library.ts';

/** ms after which a PIN is tried once more that may be right. The server asks again after 5 s. */
const PIN_RETRY_DELAY_MS = 4_500;

/**
 * Says so when a PIN is wrong, and locks none. While other processes log in, it fails now and then without a reason: peers
 * that start together would give up a right PIN for that.
 */
const SOFT_HSM = /^SoftHSM/;

interface Refusal {
  /** What the token said. */
  readonly code: ErrorCode;
  readonly message: string;
  /** When that PIN may be tried once more, in ms since 1970. */
  readonly again?: number;
}

/**
 * What is known of the PINs that a token was given. It outlives the thread or process that tried them, so that the next
 * one tries none again that may be wrong. PINs are compared by keyed digests.
 */
export interface PinAttemptHistory {
  readonly salt: Uint8Array;
  /** Those that the token refused, or may have. */
  readonly refused: ReadonlyMap<string, Refusal>;
  /** The one that was right at the last login, and for which token. */
  readonly accepted?: string;
  /** The login that has begun and has not been answered. */
  readonly unanswered?: {
    readonly digest: string;
    readonly attempt: string;
    /** Whether the token had counted a wrong PIN before. */
    readonly counted: boolean;
  };
}

export function createPinAttemptHistory(): PinAttemptHistory {
  return { salt: new Uint8Array(randomBytes(32)), refused: new Map() };
}

/**
 * Sees to it that no PIN is tried twice that a token has refused. One of which it did not say so gets one more try: where it
 * was right before, or the token has not counted a wrong one.
 */
export class PinLockoutGuard {
  #known: PinAttemptHistory;
  readonly #tell: (known: PinAttemptHistory) => void;

  /** @param tell is told at each change, also before a login that never ends. */
  constructor(known: PinAttemptHistory, tell: (known: PinAttemptHistory) => void) {
    this.#known = known;
    this.#tell = tell;
  }

  /** To be called before each login. @throws QuorateError what the token said of this PIN before. */
  begin(pin: Secret, token: HsmToken): void {
    const { salt, accepted } = this.#known;
    const digest = pin.expose((bytes) => createHmac('sha256', salt).update(bytes).digest('hex'));
    this.#judgeUnanswered(token);
    const refused = this.#known.refused.get(digest);
    if (refused !== undefined && (refused.again ?? Infinity) > Date.now()) {
      const until =
        refused.again !== undefined
          ? 'quorate-kms will try it once more in a few seconds'
          : `quorate-kms will not try this PIN again${refused.code === 'pin-unclear' ? ' until the server is restarted' : ''}`;
      throw new QuorateError(refused.code, `${refused.message}; ${until}`);
    }
    const attempt = `${digest} ${token.serial}`;
    this.#change({
      ...omitUndefined({ accepted }),
      unanswered: { digest, attempt, counted: token.flags.userPinCountLow },
    });
  }

  /** The login has succeeded. @param checked whether the token has looked at the PIN. */
  accept(checked: boolean): void {
    const { unanswered, accepted, refused } = this.#known;
    if (checked && unanswered !== undefined) {
      this.#known = {
        ...this.#known,
        refused: new Map([...refused].filter(([digest]) => digest !== unanswered.digest)),
      };
    }
    const right = checked ? unanswered?.attempt : accepted;
    this.#change(omitUndefined({ accepted: right }));
  }

  fail(failure: QuorateError, pin: HsmLoginFailureKind): void {
    const { unanswered, accepted } = this.#known;
    if (pin === 'blameless') {
      this.#change(omitUndefined({ accepted }));
      return;
    }
    // Of one that was right before, it is most likely the device that has failed.
    const wasRight = accepted !== undefined && accepted === unanswered?.attempt;
    this.#refuse(unanswered?.digest, failure, wasRight ? 0 : pin === 'uncounted' ? PIN_RETRY_DELAY_MS : undefined);
  }

  /**
   * What to think of a login that no answer has come to: the PIN was right where it had been so before, and the token has
   * not counted a wrong one since.
   */
  #judgeUnanswered({ flags }: HsmToken): void {
    const { unanswered, accepted } = this.#known;
    if (unanswered === undefined) return;
    const counted = flags.userPinLocked || flags.userPinFinalTry || (flags.userPinCountLow && !unanswered.counted);
    if (accepted === unanswered.attempt && !counted) {
      this.#change({ accepted });
      return;
    }
    const failure = new QuorateError('pin-unclear', 'the token did not respond to a login, so the PIN may be wrong');
    this.#refuse(unanswered.digest, failure, hasCounted(flags) ? undefined : PIN_RETRY_DELAY_MS);
  }

  /** @param pause ms until that PIN may be tried once more, if it was not yet; undefined for never. */
  #refuse(digest: string | undefined, { code, message }: QuorateError, pause: number | undefined): void {
    const refused = new Map(this.#known.refused);
    const isFirst = digest !== undefined && !refused.has(digest);
    const again = code === 'pin-unclear' && isFirst && pause !== undefined ? { again: Date.now() + pause } : {};
    if (digest !== undefined) refused.set(digest, { code, message, ...again });
    this.#known = { ...this.#known, refused };
    this.#change({});
  }

  #change(changes: Pick<PinAttemptHistory, 'accepted' | 'unanswered'>): void {
    const { salt, refused } = this.#known;
    this.#known = { salt, refused, ...changes };
    this.#tell(this.#known);
  }
}

/**
 * What a failed login says of the PIN: `faulty`, which it may only be; `uncounted` where the token does not say why it
 * failed, and has counted no wrong PIN; `blameless`.
 */
export type HsmLoginFailureKind = 'faulty' | 'uncounted' | 'blameless';

interface LoginFailure {
  readonly failure: QuorateError;
  readonly pin: HsmLoginFailureKind;
}

/**
 * What a failed login was, by what the token says of itself now: some answer a wrong PIN as if it were a failure of theirs.
 * @param before the token as it was found for the login.
 */
export function classifyLoginFailure(error: unknown, library: Pkcs11Library, before: HsmToken): LoginFailure {
  if (!isQuorateError(error)) throw error;
  const flags = flagsNow(library, before);
  const counted =
    flags !== undefined &&
    (flags.userPinLocked ||
      (['userPinCountLow', 'userPinFinalTry'] as const).some((one) => flags[one] && !before.flags[one]));
  if (counted && (error.code === 'pin-unclear' || !error.code.startsWith('pin-'))) {
    const code = flags.userPinLocked ? 'pin-locked' : 'pin-wrong';
    return { failure: new QuorateError(code, `the token counted a wrong PIN: ${error.message}`), pin: 'faulty' };
  }
  return { failure: error, pin: classifyPin(error, flags, before.manufacturer) };
}

function classifyPin(
  { code }: QuorateError,
  flags: HsmToken['flags'] | undefined,
  manufacturer: string,
): HsmLoginFailureKind {
  if (code !== 'pin-unclear') return code.startsWith('pin-') ? 'faulty' : 'blameless';
  // One that cannot even be looked at any more has gone away in the login.
  if (flags === undefined || SOFT_HSM.test(manufacturer)) return 'blameless';
  return hasCounted(flags) ? 'faulty' : 'uncounted';
}

/** Whether a token says that it was given a wrong PIN since the last right one. */
function hasCounted({ userPinCountLow, userPinFinalTry, userPinLocked }: HsmToken['flags']): boolean {
  return userPinCountLow || userPinFinalTry || userPinLocked;
}

function flagsNow(library: Pkcs11Library, token: HsmToken): HsmToken['flags'] | undefined {
  try {
    return library.refresh(token).flags;
  } catch {
    return undefined;
  }
}
