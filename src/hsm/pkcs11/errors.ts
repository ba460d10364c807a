import { omitUndefined } from '../../core/omit-undefined.ts';
import { type ErrorCode, QuorateError } from '../../core/errors.ts';

/** What a call of the library said: the name of its CKR value, or undefined when it was no answer of the library at all. */
interface Pkcs11ReturnValue {
  /** `CKR_PIN_INCORRECT`; a value that has no name here is written as `CKR 0x80000123`. */
  readonly name: string;
}

/** PKCS#11 3.0 and 3.1 values that pkcs11js 2.1.7 calls CKR_VENDOR_DEFINED. */
const NEWER: Readonly<Record<number, string>> = {
  0x1b: 'CKR_ACTION_PROHIBITED',
  0x35: 'CKR_AEAD_DECRYPT_FAILED',
  0x201: 'CKR_TOKEN_RESOURCE_EXCEEDED',
  0x202: 'CKR_OPERATION_CANCEL_FAILED',
};

/** The CKR value in what pkcs11js threw, whose message is `CKR_NAME` or, from some of its methods, `CKR_NAME:NUMBER`. */
export function readPkcs11ReturnValue(error: unknown): Pkcs11ReturnValue | undefined {
  if (!(error instanceof Error)) return undefined;
  const match = /^(CKR_[A-Z0-9_]+)(?::(\d+))?/.exec(error.message);
  if (match === null) return undefined;
  const [, name = '', number] = match;
  if (name !== 'CKR_VENDOR_DEFINED') return { name };
  const value = Number(number ?? (error as { code?: unknown }).code ?? 0);
  return { name: NEWER[value] ?? `CKR 0x${value.toString(16)}` };
}

const named = (names: string): readonly string[] => names.split(' ').map((name) => `CKR_${name}`);

interface Meaning {
  readonly code: ErrorCode;
  readonly words: string;
  readonly hint?: string;
}

const MEANINGS: readonly (readonly [readonly string[], Meaning])[] = [
  [
    named('PIN_INCORRECT PIN_INVALID PIN_LEN_RANGE'),
    {
      code: 'pin-wrong',
      words: 'the HSM token refused the PIN',
      hint: 'Check the PIN before you try again: tokens lock after a few wrong attempts. quorate hsm tokens shows the lockout state.',
    },
  ],
  [
    named('PIN_LOCKED'),
    {
      code: 'pin-locked',
      words: 'the PIN is locked after too many wrong attempts',
      hint: "Ask the HSM token's security officer to set a new PIN. The keys are not lost.",
    },
  ],
  [
    // One that is being set up gets its PIN after its name: no PIN was compared.
    named('USER_PIN_NOT_INITIALIZED'),
    {
      code: 'hsm-token-uninitialised',
      words: 'the HSM token has no user PIN yet',
      hint: "Set a new user PIN with the vendor's tool, or with quorate hsm init if the HSM token is still empty.",
    },
  ],
  [
    named('PIN_EXPIRED PIN_TOO_WEAK'),
    {
      code: 'pin-unusable',
      words: "the HSM token's PIN has expired or is too weak",
      hint: "Set a new user PIN with the vendor's tool, or with quorate hsm init if the HSM token is still empty.",
    },
  ],
  [
    named('TOKEN_NOT_PRESENT DEVICE_REMOVED SLOT_ID_INVALID TOKEN_NOT_RECOGNIZED'),
    {
      code: 'hsm-token-missing',
      words: 'the HSM token is not available',
      hint: 'Check that the HSM is connected, powered on and reachable. quorate hsm tokens lists the available tokens.',
    },
  ],
  [
    named(
      'SESSION_HANDLE_INVALID SESSION_CLOSED CRYPTOKI_NOT_INITIALIZED OBJECT_HANDLE_INVALID KEY_HANDLE_INVALID USER_NOT_LOGGED_IN OPERATION_ACTIVE OPERATION_NOT_INITIALIZED OPERATION_CANCEL_FAILED',
    ),
    {
      code: 'hsm-session-lost',
      words: 'the session with the HSM token is no longer valid',
      hint: 'Run the command again.',
    },
  ],
  [
    named('MECHANISM_INVALID MECHANISM_PARAM_INVALID FUNCTION_NOT_SUPPORTED'),
    {
      code: 'hsm-mechanism-missing',
      words: 'the HSM token does not support this PKCS#11 mechanism or its parameters',
      hint: 'Run quorate hsm tokens --mechanisms to list the supported mechanisms; some HSMs support fewer in FIPS mode.',
    },
  ],
  [
    named('KEY_FUNCTION_NOT_PERMITTED KEY_TYPE_INCONSISTENT KEY_SIZE_RANGE ACTION_PROHIBITED'),
    {
      code: 'hsm-key-unfit',
      words: "the HSM key's attributes, type or size do not allow this operation",
      hint: "Run quorate hsm inspect to see the key's attributes.",
    },
  ],
  [
    named('ENCRYPTED_DATA_INVALID ENCRYPTED_DATA_LEN_RANGE AEAD_DECRYPT_FAILED'),
    {
      code: 'hsm-decryption-failed',
      words: 'the ciphertext was not encrypted with this key, or was modified',
    },
  ],
  [named('TOKEN_WRITE_PROTECTED SESSION_READ_ONLY'), { code: 'hsm-failed', words: 'the HSM token is write-protected' }],
  [
    named('SESSION_EXISTS SESSION_COUNT TOKEN_RESOURCE_EXCEEDED'),
    {
      code: 'hsm-failed',
      words: 'other programs have too many open sessions with the HSM token',
      hint: 'Close other PKCS#11 sessions (a running server keeps some open), or wait and try again.',
    },
  ],
];

/** What C_Login can fail with for a reason that is not the PIN, besides those of a device or a session that is away. */
const NOT_THE_PIN = new Set(
  named(
    'HOST_MEMORY DEVICE_MEMORY FUNCTION_NOT_SUPPORTED SESSION_EXISTS SESSION_COUNT TOKEN_RESOURCE_EXCEEDED SESSION_READ_ONLY_EXISTS USER_ANOTHER_ALREADY_LOGGED_IN USER_TOO_MANY_TYPES USER_TYPE_INVALID USER_PIN_NOT_INITIALIZED',
  ),
);
const AWAY: ReadonlySet<string> = new Set(['hsm-token-missing', 'hsm-session-lost']);

/** How some tokens refuse a tampered text: SoftHSM 2.6.1 answers CKR_GENERAL_ERROR, as it does to real failures. */
const VAGUE = new Set(named('GENERAL_ERROR FUNCTION_FAILED DATA_INVALID DATA_LEN_RANGE ARGUMENTS_BAD'));

/**
 * What a failed call of the library means, always with the name of its CKR value in the message:
 *
 * - `pin-wrong`, `pin-locked`, `pin-unusable`: never try the same PIN again.
 * - `pin-unclear`: from `C_Login` alone; the token did not say why it failed, and may have counted a wrong PIN. As those.
 * - `hsm-token-uninitialised`: it has no PIN yet, and was not given one to compare.
 * - `hsm-token-missing`: removed or unreachable; `reinitialise` the library, and look again.
 * - `hsm-session-lost`: this session, or the whole library, was closed by another; open a new one.
 * - `hsm-mechanism-missing`, `hsm-key-unfit`: trying again changes nothing.
 * - `hsm-decryption-failed`: the text, the key, the IV or the additional data are not those of the encryption. From
 *   `C_Decrypt` also where the token answered so vaguely that its own failure is possible; the message says so.
 * - `hsm-failed`: anything else (the device, memory, a vendor's own value): may be gone at the next try.
 *
 * Never carries the library's own text, a PIN, or data. @param call such as `C_Login`.
 */
export function toPkcs11Error(call: string, error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const answer = readPkcs11ReturnValue(error);
  if (answer === undefined) {
    const kind = error instanceof Error ? error.name : typeof error;
    return new QuorateError('bug', `${call} was called wrongly (${kind})`);
  }
  const { name } = answer;
  // SoftHSM 2.6.1 says so of an OAEP hash that it does not do.
  const meant = name === 'CKR_ARGUMENTS_BAD' && call.endsWith('cryptInit') ? 'CKR_MECHANISM_PARAM_INVALID' : name;
  const known = MEANINGS.find(([names]) => names.includes(meant))?.[1];
  if (call === 'C_Login' && !NOT_THE_PIN.has(name) && !isOfLogin(known?.code)) {
    return new QuorateError(
      'pin-unclear',
      `the HSM login failed, perhaps because of a wrong PIN (${name} from ${call})`,
      {
        hint: 'Check the PIN before you try again: tokens lock after a few wrong attempts. quorate hsm tokens shows the lockout state.',
      },
    );
  }
  if (known !== undefined) {
    return new QuorateError(known.code, `${known.words} (${name} from ${call})`, omitUndefined({ hint: known.hint }));
  }
  if (call === 'C_Decrypt' && VAGUE.has(name)) {
    return new QuorateError(
      'hsm-decryption-failed',
      `the HSM token could not decrypt: the ciphertext was not encrypted with this key, or the token failed (${name} from ${call})`,
    );
  }
  return new QuorateError('hsm-failed', `the HSM token or its PKCS#11 library failed (${name} from ${call})`, {
    hint: "Try again. If it still fails, see the vendor's log.",
  });
}

function isOfLogin(code: ErrorCode | undefined): boolean {
  return code !== undefined && (code.startsWith('pin-') || AWAY.has(code));
}

/** Runs one call of the library, and throws `toPkcs11Error` what it throws. */
export function callPkcs11<T>(call: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw toPkcs11Error(call, error);
  }
}
