import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import {
  classifyLoginFailure,
  createPinAttemptHistory,
  type PinAttemptHistory,
  PinLockoutGuard,
  type HsmLoginFailureKind,
} from '../../../src/hsm/kms/pin-lockout-guard.ts';
import type { Pkcs11Library } from '../../../src/hsm/pkcs11/library.ts';
import type { HsmToken } from '../../../src/hsm/pkcs11/token.ts';
import { Secret } from '../../../src/core/secret.ts';

const PIN = Secret.fromText('1234');

function token(flags: Partial<HsmToken['flags']> = {}, serial = 'a1'): HsmToken {
  return {
    serial,
    flags: { userPinCountLow: false, userPinFinalTry: false, userPinLocked: false, ...flags },
  } as HsmToken;
}

/** A memory, and the one that takes its place when its process is gone. */
function memories(): { memory: PinLockoutGuard; next: () => PinLockoutGuard } {
  let known = createPinAttemptHistory();
  const learn = (now: PinAttemptHistory): void => {
    known = now;
  };
  return { memory: new PinLockoutGuard(known, learn), next: () => new PinLockoutGuard(known, learn) };
}

const UNCLEAR = { code: 'pin-unclear' };

describe('what is known of a PIN', () => {
  it('lets it be tried again after a login without an answer, where it was right before', () => {
    const { memory, next } = memories();
    memory.begin(PIN, token());
    memory.accept(true);
    for (let round = 0; round < 3; round += 1) next().begin(PIN, token());
  });

  it('does not where nobody knows, the token is another one, or has counted a wrong PIN since', () => {
    const first = memories();
    first.memory.begin(PIN, token());
    expect(() => {
      first.next().begin(PIN, token());
    }).toThrow(expect.objectContaining(UNCLEAR) as Error);
    for (const later of [token({ userPinCountLow: true }), token({ userPinFinalTry: true })]) {
      const { memory, next } = memories();
      memory.begin(PIN, token());
      memory.accept(true);
      next().begin(PIN, token());
      expect(() => {
        next().begin(PIN, later);
      }).toThrow(expect.objectContaining(UNCLEAR) as Error);
    }
    const other = memories();
    other.memory.begin(PIN, token());
    other.memory.accept(true);
    other.next().begin(PIN, token({}, 'b2'));
    expect(() => {
      other.next().begin(PIN, token({}, 'b2'));
    }).toThrow(expect.objectContaining(UNCLEAR) as Error);
  });

  it('is not learnt from a login that did not look at it', () => {
    const { memory, next } = memories();
    memory.begin(PIN, token());
    memory.accept(false);
    next().begin(PIN, token());
    expect(() => {
      next().begin(PIN, token());
    }).toThrow(expect.objectContaining(UNCLEAR) as Error);
  });

  it('goes from one process to the next, and says nothing of another PIN', () => {
    const { memory, next } = memories();
    memory.begin(PIN, token());
    memory.fail(new QuorateError('pin-wrong', 'the token refused the PIN'), 'faulty');
    const refused = {
      code: 'pin-wrong',
      message: 'the token refused the PIN; quorate-kms will not try this PIN again',
    };
    expect(() => {
      next().begin(PIN, token());
    }).toThrow(expect.objectContaining(refused) as Error);
    next().begin(Secret.fromText('5678'), token());
  });
});

describe('one more try of a PIN, where a login failed without a reason', () => {
  const vague = new QuorateError('pin-unclear', 'the login failed');
  beforeEach(() => {
    vi.useFakeTimers();
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  /** Whether a PIN is tried that was refused with `verdict`: at once, later, and still later when it failed again. */
  function tries(verdict: HsmLoginFailureKind, error = vague): boolean[] {
    const { memory, next } = memories();
    memory.begin(PIN, token());
    memory.fail(error, verdict);
    return [0, 10_000, 10_000_000].map((pause) => {
      vi.advanceTimersByTime(pause);
      const successor = next();
      try {
        successor.begin(PIN, token());
      } catch {
        return false;
      }
      successor.fail(error, verdict);
      return true;
    });
  }

  it('comes later, and once, where the token has counted no wrong one', () => {
    expect(tries('uncounted')).toEqual([false, true, false]);
  });

  it('never comes where it has, or may have, or said that the PIN is wrong', () => {
    expect(tries('faulty')).toEqual([false, false, false]);
    expect(tries('faulty', new QuorateError('pin-wrong', 'the token refused the PIN'))).toEqual([false, false, false]);
  });

  it('comes again after the PIN was right', () => {
    const { memory } = memories();
    for (let round = 0; round < 3; round += 1) {
      memory.begin(PIN, token());
      memory.fail(vague, 'uncounted');
      vi.advanceTimersByTime(10_000);
      memory.begin(PIN, token());
      memory.accept(true);
    }
  });

  it('comes too where the login was not answered', () => {
    const { memory, next } = memories();
    memory.begin(PIN, token());
    const begin = (): void => {
      next().begin(PIN, token());
    };
    expect(begin).toThrow(expect.objectContaining(UNCLEAR) as Error);
    vi.advanceTimersByTime(10_000);
    begin();
    expect(begin).toThrow(expect.objectContaining(UNCLEAR) as Error);
    vi.advanceTimersByTime(10_000);
    expect(begin).toThrow(expect.objectContaining(UNCLEAR) as Error);
  });
});

it('is not the fault of a PIN when SoftHSM fails in a login without a reason, which tells wrong ones', () => {
  const vague = new QuorateError('pin-unclear', 'the login failed');
  const verdict = (manufacturer: string): HsmLoginFailureKind => {
    const one = { ...token(), manufacturer };
    return classifyLoginFailure(vague, { refresh: () => one } as unknown as Pkcs11Library, one).pin;
  };
  expect(['SoftHSM project', 'Example'].map(verdict)).toEqual(['blameless', 'uncounted']);
});
