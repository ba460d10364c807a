import { omitUndefined } from '../../core/omit-undefined.ts';
import { createHmac, randomBytes } from 'node:crypto';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { HsmToken } from '../pkcs11/token.ts';
import type { Pkcs11Library } from '../pkcs11/library.ts';

/** The delay before a possibly correct PIN is tried once more. The server retries after 5 s. */
const PIN_RETRY_DELAY_MS = 4_500;

/**
 * SoftHSM reports a wrong PIN explicitly and never locks one. Its logins occasionally fail without a reason while other
 * processes log in, which would make peers that start together abandon a correct PIN.
 */
const SOFT_HSM = /^SoftHSM/;

interface PinRejection {
  /** The HSM token's error. */
  readonly code: ErrorCode;
  readonly message: string;
  /** The time at which this PIN may be tried once more, in milliseconds since 1970. */
  readonly retryAtMs?: number;
}

/**
 * The PINs tried on an HSM token, identified by keyed digests. The history outlives the worker that tried them, so that
 * its successor does not retry a PIN that may be wrong.
 */
export interface PinAttemptHistory {
  readonly salt: Uint8Array;
  /** The PINs that the HSM token rejected, or may have rejected. */
  readonly refused: ReadonlyMap<string, PinRejection>;
  /** The PIN digest and HSM token serial of the last successful login. */
  readonly accepted?: string;
  /** The login that has started but got no response. */
  readonly unanswered?: {
    readonly digest: string;
    readonly attempt: string;
    /** Whether the HSM token had already counted a wrong PIN. */
    readonly counted: boolean;
  };
}

export function createPinAttemptHistory(): PinAttemptHistory {
  return { salt: new Uint8Array(randomBytes(32)), refused: new Map() };
}

/**
 * Ensures that a PIN that an HSM token has rejected is never tried again. After an ambiguous failure, a PIN gets one
 * more attempt if it was correct before or the token has not counted a wrong PIN.
 */
export class PinLockoutGuard {
  #history: PinAttemptHistory;
  readonly #onChange: (history: PinAttemptHistory) => void;

  /** @param onChange called on each change, including before a login, which may never return. */
  constructor(history: PinAttemptHistory, onChange: (history: PinAttemptHistory) => void) {
    this.#history = history;
    this.#onChange = onChange;
  }

  /**
   * Registers a login attempt; call it before each login.
   * @throws QuorateError the HSM token's earlier error for this PIN.
   */
  begin(pin: Secret, token: HsmToken): void {
    const { salt, accepted } = this.#history;
    const digest = pin.expose((bytes) => createHmac('sha256', salt).update(bytes).digest('hex'));
    this.#resolveUnanswered(token);
    const refused = this.#history.refused.get(digest);
    if (refused !== undefined && (refused.retryAtMs ?? Infinity) > Date.now()) {
      const retryNote =
        refused.retryAtMs !== undefined
          ? 'quorate-kms will try it once more in a few seconds'
          : `quorate-kms will not try this PIN again${refused.code === 'pin-unclear' ? ' until the server is restarted' : ''}`;
      throw new QuorateError(refused.code, `${refused.message}; ${retryNote}`);
    }
    const attempt = `${digest} ${token.serial}`;
    this.#update({
      ...omitUndefined({ accepted }),
      unanswered: { digest, attempt, counted: token.flags.userPinCountLow },
    });
  }

  /**
   * Records a successful login.
   * @param checked whether the HSM token actually verified the PIN.
   */
  accept(checked: boolean): void {
    const { unanswered, accepted, refused } = this.#history;
    if (checked && unanswered !== undefined) {
      this.#history = {
        ...this.#history,
        refused: new Map([...refused].filter(([digest]) => digest !== unanswered.digest)),
      };
    }
    const acceptedAttempt = checked ? unanswered?.attempt : accepted;
    this.#update(omitUndefined({ accepted: acceptedAttempt }));
  }

  fail(failure: QuorateError, pin: HsmLoginFailureKind): void {
    const { unanswered, accepted } = this.#history;
    if (pin === 'blameless') {
      this.#update(omitUndefined({ accepted }));
      return;
    }
    // If the PIN was correct before, the device has most likely failed.
    const wasAccepted = accepted !== undefined && accepted === unanswered?.attempt;
    this.#recordRejection(
      unanswered?.digest,
      failure,
      wasAccepted ? 0 : pin === 'uncounted' ? PIN_RETRY_DELAY_MS : undefined,
    );
  }

  /**
   * Resolves a login that got no response. The PIN counts as correct if it was correct before and the HSM token has not
   * counted a wrong PIN since.
   */
  #resolveUnanswered({ flags }: HsmToken): void {
    const { unanswered, accepted } = this.#history;
    if (unanswered === undefined) return;
    const counted = flags.userPinLocked || flags.userPinFinalTry || (flags.userPinCountLow && !unanswered.counted);
    if (accepted === unanswered.attempt && !counted) {
      this.#update({ accepted });
      return;
    }
    const failure = new QuorateError('pin-unclear', 'the token did not respond to a login, so the PIN may be wrong');
    this.#recordRejection(unanswered.digest, failure, hasCountedWrongPin(flags) ? undefined : PIN_RETRY_DELAY_MS);
  }

  /** @param retryDelayMs milliseconds until the PIN's only retry, if it has not had one; undefined for no retry. */
  #recordRejection(
    digest: string | undefined,
    { code, message }: QuorateError,
    retryDelayMs: number | undefined,
  ): void {
    const refused = new Map(this.#history.refused);
    const isFirst = digest !== undefined && !refused.has(digest);
    const retry =
      code === 'pin-unclear' && isFirst && retryDelayMs !== undefined ? { retryAtMs: Date.now() + retryDelayMs } : {};
    if (digest !== undefined) refused.set(digest, { code, message, ...retry });
    this.#history = { ...this.#history, refused };
    this.#update({});
  }

  #update(changes: Pick<PinAttemptHistory, 'accepted' | 'unanswered'>): void {
    const { salt, refused } = this.#history;
    this.#history = { salt, refused, ...changes };
    this.#onChange(this.#history);
  }
}

/**
 * What a failed login implies about the PIN. `faulty`: it is, or may be, wrong. `uncounted`: the HSM token gave no
 * reason and counted no wrong PIN. `blameless`: the PIN was not the cause.
 */
export type HsmLoginFailureKind = 'faulty' | 'uncounted' | 'blameless';

interface LoginFailure {
  readonly failure: QuorateError;
  readonly pin: HsmLoginFailureKind;
}

/**
 * Classifies a failed login by the HSM token's current flags, because some tokens report a wrong PIN as a device error.
 * @param before the token's state before the login.
 */
export function classifyLoginFailure(error: unknown, library: Pkcs11Library, before: HsmToken): LoginFailure {
  if (!isQuorateError(error)) throw error;
  const flags = readCurrentFlags(library, before);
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
  // An HSM token whose flags can no longer be read was disconnected during the login.
  if (flags === undefined || SOFT_HSM.test(manufacturer)) return 'blameless';
  return hasCountedWrongPin(flags) ? 'faulty' : 'uncounted';
}

/** Reports whether an HSM token has counted a wrong PIN since the last correct one. */
function hasCountedWrongPin({ userPinCountLow, userPinFinalTry, userPinLocked }: HsmToken['flags']): boolean {
  return userPinCountLow || userPinFinalTry || userPinLocked;
}

function readCurrentFlags(library: Pkcs11Library, token: HsmToken): HsmToken['flags'] | undefined {
  try {
    return library.refresh(token).flags;
  } catch {
    return undefined;
  }
}
