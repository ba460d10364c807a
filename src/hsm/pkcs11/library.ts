import type { Handle, PKCS11 } from 'pkcs11js';
import { isQuorateError, QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { loadPkcs11js, type Pkcs11js } from './addon.ts';
import { readPkcs11ReturnValue, callPkcs11, toPkcs11Error } from './errors.ts';
import { formatMechanismName } from './mechanisms.ts';
import { type Pkcs11SessionOptions, Pkcs11Session } from './session.ts';
import {
  type UnreadablePkcs11Slot,
  selectHsmToken,
  readHsmTokenInfo,
  type Pkcs11SlotList,
  type HsmToken,
  type HsmTokenSelector,
  trimPkcs11Padding,
  decodeUlong,
  formatPkcs11Version,
} from './token.ts';

/** A PKCS#11 library's CK_INFO. */
export interface Pkcs11LibraryInfo {
  readonly manufacturer: string;
  readonly description: string;
  readonly version: string;
  /** The Cryptoki interface version, such as `2.40`. */
  readonly cryptoki: string;
}

const OS_LOCKING = 0x2;
/** The variable with non-standard initialisation parameters for a library, such as NSS's database folder. */
const PARAMETERS_VARIABLE = 'QUORATE_PKCS11_PARAMETERS';

/**
 * A loaded PKCS#11 library, initialised for multi-threaded use.
 *
 * All calls are synchronous: a call that hangs in the library blocks this thread, and even the process's exit. Callers
 * that cannot tolerate this must use a worker or a child process.
 *
 * A library has one state per process. Two `Pkcs11Library` objects for the same path, even in different workers, share
 * logins, and `reinitialise` or `close` on one closes the other's sessions, whose next call throws `hsm-session-lost`.
 */
export class Pkcs11Library {
  readonly path: string;
  readonly #pkcs11js: Pkcs11js;
  readonly #module: PKCS11;
  #isOpen = true;
  /** Whether this object initialised the library. If not, it must not finalise it. */
  #isOwner: boolean;

  /** Use `openPkcs11Library`. */
  constructor(path: string, pkcs11js: Pkcs11js, module: PKCS11, isOwner: boolean) {
    this.path = path;
    this.#pkcs11js = pkcs11js;
    this.#module = module;
    this.#isOwner = isOwner;
  }

  /** @throws QuorateError as `toPkcs11Error`. */
  info(): Pkcs11LibraryInfo {
    const info = callPkcs11('C_GetInfo', () => this.#module.C_GetInfo());
    return {
      manufacturer: trimPkcs11Padding(info.manufacturerID),
      description: trimPkcs11Padding(info.libraryDescription),
      version: formatPkcs11Version(info.libraryVersion),
      cryptoki: formatPkcs11Version(info.cryptokiVersion),
    };
  }

  /**
   * Lists every token that is present, including uninitialised ones, and separately the slots that fail. Libraries
   * differ in whether they notice tokens added or removed since initialisation: call `reinitialise` first to be sure. A
   * token that disappears during the call is omitted.
   * @throws QuorateError as `toPkcs11Error` if the slots cannot be listed.
   */
  slots(): Pkcs11SlotList {
    return this.#readSlots(this.#listSlotsWithToken());
  }

  /**
   * Returns the same tokens as `slots()`, but fails if any slot is unreadable.
   * @throws QuorateError as `toPkcs11Error`.
   */
  tokens(): readonly HsmToken[] {
    const { tokens, broken } = this.slots();
    assertNoBrokenSlot(broken);
    return tokens;
  }

  /**
   * Finds the selected token, regardless of the others' state. If a slot is specified, no other slot is read.
   * @throws QuorateError `hsm-token-missing`, `hsm-token-ambiguous`, or as `toPkcs11Error` for an unreadable slot that
   * may hold the token.
   */
  findToken(selector: HsmTokenSelector): HsmToken {
    const { slot } = selector;
    const slots = this.#listSlotsWithToken().filter((handle) => slot === undefined || decodeUlong(handle) === slot);
    const { tokens, broken } = this.#readSlots(slots);
    try {
      return selectHsmToken(tokens, selector);
    } catch (error) {
      if (isQuorateError(error, 'hsm-token-missing')) assertNoBrokenSlot(broken);
      throw error;
    }
  }

  #listSlotsWithToken(): Handle[] {
    return callPkcs11('C_GetSlotList', () => this.#module.C_GetSlotList(true));
  }

  #readSlots(slots: readonly Handle[]): Pkcs11SlotList {
    const tokens: HsmToken[] = [];
    const broken: UnreadablePkcs11Slot[] = [];
    for (const slot of slots) {
      try {
        tokens.push(readHsmTokenInfo(this.#module, slot));
      } catch (error) {
        rethrowUnlessQuorateError(error);
        if (error.code === 'hsm-token-missing') continue;
        broken.push({ slot: decodeUlong(slot), code: error.code, message: error.message });
      }
    }
    return { tokens, broken };
  }

  /**
   * Returns the token with its current flags.
   * @throws QuorateError as `toPkcs11Error`.
   */
  refresh(token: HsmToken): HsmToken {
    return readHsmTokenInfo(this.#module, token.handle);
  }

  /**
   * Lists the token's mechanisms in its order; unknown ones as `CKM 0x80000001`.
   * @throws QuorateError as `toPkcs11Error`.
   */
  mechanisms(token: HsmToken): string[] {
    const types = callPkcs11('C_GetMechanismList', () => this.#module.C_GetMechanismList(token.handle));
    return types.map((type) => formatMechanismName(this.#pkcs11js, type));
  }

  /**
   * Opens a session, read-only unless `write` is set. The caller closes it.
   * @throws QuorateError `hsm-token-missing`, `hsm-failed`, and as `toPkcs11Error`.
   */
  openSession(token: HsmToken, options: Pkcs11SessionOptions = {}): Pkcs11Session {
    return Pkcs11Session.open(this.#pkcs11js, this.#module, token.handle, options);
  }

  /**
   * Erases a token and sets its label, security officer PIN and user PIN. Its slot number may change, so use the
   * returned token afterwards.
   * @param label 1 to 32 bytes of UTF-8, without a trailing space or control characters.
   * @throws QuorateError `usage` (label), `pin-wrong` (the token's existing SO PIN), `pin-unusable`,
   * `hsm-token-ambiguous` (the new token cannot be distinguished from another), and as `toPkcs11Error`.
   */
  initialiseToken(token: HsmToken, label: string, pins: { readonly so: Secret; readonly user: Secret }): HsmToken {
    return initialiseHsmToken(this, this.#module, token, label, pins);
  }

  /**
   * Finalises and reinitialises the library, so that it sees reconnected tokens. Closes all of this process's sessions
   * with the library, including those of other workers.
   * @throws QuorateError `hsm-library-invalid`.
   */
  reinitialise(): void {
    try {
      this.#module.C_Finalize();
    } catch (error) {
      if (readPkcs11ReturnValue(error)?.name !== 'CKR_CRYPTOKI_NOT_INITIALIZED')
        throw toPkcs11Error('C_Finalize', error);
    }
    this.#isOwner = initialise(this.#module, this.path);
  }

  /** Closes all sessions and finalises the library, if this object initialised it. Safe to call twice. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    if (!this.#isOwner) return;
    try {
      this.#module.C_Finalize();
    } catch {
      // Another part of this process has finalised it, or the device is gone.
    }
  }
}

/**
 * Loads and initialises a PKCS#11 library. Its code runs with this process's privileges, so the path must come from the
 * administrator. The library stays mapped until the process exits, as is usual for libraries that start threads.
 * @throws QuorateError `hsm-library-invalid` (no such file, not a library for this machine, not PKCS#11, or its
 * initialisation failed), `program-missing` (pkcs11js).
 */
export function openPkcs11Library(path: string): Pkcs11Library {
  const pkcs11js = loadPkcs11js();
  const module = new pkcs11js.PKCS11();
  try {
    module.load(path);
  } catch (error) {
    throw createLoadError(path, error);
  }
  return new Pkcs11Library(path, pkcs11js, module, initialise(module, path));
}

function assertNoBrokenSlot([first]: readonly UnreadablePkcs11Slot[]): void {
  if (first === undefined) return;
  throw new QuorateError(first.code, `slot ${first.slot.toString()}: ${first.message}`, {
    hint: "Run quorate hsm tokens to list all slots. If this one still fails, see the vendor's log.",
  });
}

function initialise(module: PKCS11, path: string): boolean {
  try {
    const libraryParameters = process.env[PARAMETERS_VARIABLE] ?? '';
    module.C_Initialize({ flags: OS_LOCKING, ...(libraryParameters === '' ? {} : { libraryParameters }) });
    return true;
  } catch (error) {
    const name = readPkcs11ReturnValue(error)?.name ?? 'no CKR value';
    if (name === 'CKR_CRYPTOKI_ALREADY_INITIALIZED') return false;
    throw new QuorateError('hsm-library-invalid', `${path} does not start (${name} from C_Initialize)`, {
      hint: "Check the library's configuration file and service: see the vendor's documentation.",
    });
  }
}

/** Classifies a dlopen error. Its text is not included, because it can quote the file. */
function createLoadError(path: string, error: unknown): QuorateError {
  const text = error instanceof Error ? error.message : '';
  const hint = 'Use the path of the PKCS#11 library (.so) that came with the HSM.';
  const returnValue = readPkcs11ReturnValue(error);
  const reason =
    returnValue !== undefined
      ? `it does not return its list of functions (${returnValue.name} from C_GetFunctionList)`
      : /C_GetFunctionList/.test(text)
        ? 'it is not a PKCS#11 library'
        : /No such file or directory/.test(text) && text.startsWith(path)
          ? 'there is no such file'
          : /cannot open shared object file/.test(text)
            ? 'it, or a library that it needs, cannot be opened'
            : /invalid ELF header|file too short|wrong ELF class|Exec format/.test(text)
              ? 'it is not a library for this machine'
              : 'it cannot be loaded';
  return new QuorateError('hsm-library-invalid', `${path}: ${reason}`, { hint });
}

const RW_SERIAL = 0x2 | 0x4;
const SO = 0;
const LABEL_BYTES = 32;

/** See `Pkcs11Library.initialiseToken`. */
function initialiseHsmToken(
  library: Pkcs11Library,
  module: PKCS11,
  token: HsmToken,
  label: string,
  pins: { readonly so: Secret; readonly user: Secret },
): HsmToken {
  const bytes = assertLabel(label);
  const before = library.slots().tokens;
  // The label is padded with spaces to 32 bytes, without a terminator (PKCS#11 2.40, C_InitToken).
  callPkcs11('C_InitToken', () =>
    module.C_InitToken(token.handle, pins.so.exposeText(), label + ' '.repeat(LABEL_BYTES - bytes)),
  );
  const initialised = findInitialisedToken(library, before, token, label);
  const session = callPkcs11('C_OpenSession', () => module.C_OpenSession(initialised.handle, RW_SERIAL));
  try {
    callPkcs11('C_Login', () => {
      module.C_Login(session, SO, pins.so.exposeText());
    });
    callPkcs11('C_InitPIN', () => {
      module.C_InitPIN(session, pins.user.exposeText());
    });
    callPkcs11('C_Logout', () => {
      module.C_Logout(session);
    });
  } finally {
    callPkcs11('C_CloseSession', () => {
      module.C_CloseSession(session);
    });
  }
  // SoftHSM 2.6.1 moves the token to another slot at its next start. Return the slot that other processes will see.
  const { serial } = library.refresh(initialised);
  library.reinitialise();
  return library.findToken({ label, ...(serial === '' ? {} : { serial }) });
}

/**
 * Validates a label and returns its length in bytes. A trailing space would be read as padding and change the label.
 */
function assertLabel(label: string): number {
  const bytes = new TextEncoder().encode(label).length;
  if (bytes === 0 || bytes > LABEL_BYTES) {
    throw new QuorateError('usage', `a token label must be 1 to ${LABEL_BYTES} bytes long`);
  }
  if (label.endsWith(' ') || /\p{Cc}/u.test(label)) {
    throw new QuorateError('usage', "a token's label cannot end with a space or contain a control character", {
      hint: 'The HSM token was not changed.',
    });
  }
  return bytes;
}

/** Finds the newly initialised token, in its old slot or a new one (SoftHSM renumbers it). */
function findInitialisedToken(
  library: Pkcs11Library,
  before: readonly HsmToken[],
  token: HsmToken,
  label: string,
): HsmToken {
  const findByLabel = (): HsmToken[] =>
    library.slots().tokens.filter((one) => one.flags.initialised && one.label === label);
  const inSameSlot = findByLabel().find((one) => one.slot === token.slot);
  if (inSameSlot !== undefined) return inSameSlot;
  library.reinitialise();
  const knownSerials = new Set(before.filter(({ flags }) => flags.initialised).map(({ serial }) => serial));
  const [initialised, ...others] = findByLabel().filter(
    (one) => one.slot === token.slot || !knownSerials.has(one.serial),
  );
  if (initialised === undefined) {
    throw new QuorateError('hsm-token-missing', `the token was initialised as "${label}", but has disappeared`, {
      hint: 'Run quorate hsm tokens to list the available tokens.',
    });
  }
  if (others.length > 0) {
    throw new QuorateError('hsm-token-ambiguous', `more than one new token has the label "${label}"`);
  }
  return initialised;
}
