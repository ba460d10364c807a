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

/** What a PKCS#11 library says about itself (CK_INFO). */
export interface Pkcs11LibraryInfo {
  readonly manufacturer: string;
  readonly description: string;
  readonly version: string;
  /** Of the Cryptoki interface, such as `2.40`. */
  readonly cryptoki: string;
}

const OS_LOCKING = 0x2;
/** What a library is told at its start, where it wants more than PKCS#11 has: NSS, the folder of its database. */
const PARAMETERS = 'QUORATE_PKCS11_PARAMETERS';

/**
 * A loaded and initialised PKCS#11 library.
 *
 * All calls are synchronous: one that hangs in the library hangs this thread, and even the end of the process. Who
 * cannot bear that calls from a worker or a child process.
 *
 * A library has one state for the whole process, however often it is opened: two `Pkcs11Library` of one path (also in
 * two workers) share its logins, and `reinitialise` or `close` in one ends the sessions of the other, whose next call
 * throws `hsm-session-lost`. The library was initialised for calls from several threads.
 */
export class Pkcs11Library {
  readonly path: string;
  readonly #pkcs11js: Pkcs11js;
  readonly #module: PKCS11;
  #open = true;
  /** Whether this object initialised the library; another that only found it so must not finalise it. */
  #owner: boolean;

  /** Use `openPkcs11Library`. */
  constructor(path: string, pkcs11js: Pkcs11js, module: PKCS11, owner: boolean) {
    this.path = path;
    this.#pkcs11js = pkcs11js;
    this.#module = module;
    this.#owner = owner;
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
   * Every token that is present, also those not initialised, and the slots that fail, which keep nothing from the
   * others. What a library sees of tokens that came or went since it was initialised differs: `reinitialise` first to
   * be sure. A token that vanishes meanwhile is left out.
   * @throws QuorateError as `toPkcs11Error`, for the list of the slots.
   */
  slots(): Pkcs11SlotList {
    return this.#look(this.#present());
  }

  /** The tokens of `slots`, where all of them can be seen. @throws QuorateError as `toPkcs11Error`. */
  tokens(): readonly HsmToken[] {
    const { tokens, broken } = this.slots();
    assertNoBrokenSlot(broken);
    return tokens;
  }

  /**
   * The token that is meant, whatever state the others are in; where a slot is named no other is looked at.
   * @throws QuorateError `hsm-token-missing`, `hsm-token-ambiguous`, or as `toPkcs11Error`, for a slot whose token may have
   *   been the one.
   */
  findToken(choice: HsmTokenSelector): HsmToken {
    const { slot } = choice;
    const meant = this.#present().filter((handle) => slot === undefined || decodeUlong(handle) === slot);
    const { tokens, broken } = this.#look(meant);
    try {
      return selectHsmToken(tokens, choice);
    } catch (error) {
      if (isQuorateError(error, 'hsm-token-missing')) assertNoBrokenSlot(broken);
      throw error;
    }
  }

  #present(): Handle[] {
    return callPkcs11('C_GetSlotList', () => this.#module.C_GetSlotList(true));
  }

  #look(slots: readonly Handle[]): Pkcs11SlotList {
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

  /** The same token with its flags as they are now. @throws QuorateError as `toPkcs11Error`. */
  refresh(token: HsmToken): HsmToken {
    return readHsmTokenInfo(this.#module, token.handle);
  }

  /** The names of what the token offers, in its order; one without a name here is `CKM 0x80000001`. @throws QuorateError as `toPkcs11Error`. */
  mechanisms(token: HsmToken): string[] {
    const types = callPkcs11('C_GetMechanismList', () => this.#module.C_GetMechanismList(token.handle));
    return types.map((type) => formatMechanismName(this.#pkcs11js, type));
  }

  /**
   * A session, read-only unless `write`. The caller closes it.
   * @throws QuorateError `hsm-token-missing`, `hsm-failed`, and as `toPkcs11Error`.
   */
  openSession(token: HsmToken, options: Pkcs11SessionOptions = {}): Pkcs11Session {
    return Pkcs11Session.open(this.#pkcs11js, this.#module, token.handle, options);
  }

  /**
   * Gives a token a label, the security officer's PIN and the user's PIN. What was on it is lost, and its slot may have
   * another number afterwards: the token that comes back is the new one.
   * @param label 1 to 32 bytes of UTF-8, without a blank at its end or a control character.
   * @throws QuorateError `usage` (label), `pin-wrong` (the SO PIN of a token that had one), `pin-unusable`,
   *   `hsm-token-ambiguous` (the new one cannot be told from another), and as `toPkcs11Error`.
   */
  initialiseToken(token: HsmToken, label: string, pins: { readonly so: Secret; readonly user: Secret }): HsmToken {
    return initialiseIn(this, this.#module, token, label, pins);
  }

  /**
   * Finalises the library and initialises it again, so that it sees tokens that came back. All sessions of this process
   * with this library end, those of other workers too. @throws QuorateError `hsm-library-invalid`.
   */
  reinitialise(): void {
    try {
      this.#module.C_Finalize();
    } catch (error) {
      if (readPkcs11ReturnValue(error)?.name !== 'CKR_CRYPTOKI_NOT_INITIALIZED')
        throw toPkcs11Error('C_Finalize', error);
    }
    this.#owner = initialise(this.#module, this.path);
  }

  /** Ends all sessions and finalises the library, if it was this object that initialised it. Safe to call twice. */
  close(): void {
    if (!this.#open) return;
    this.#open = false;
    if (!this.#owner) return;
    try {
      this.#module.C_Finalize();
    } catch {
      // Another part of this process did it, or the device is gone: there is nothing left to end.
    }
  }
}

/**
 * Loads a PKCS#11 library and initialises it. Its code runs in this process, with all its rights: the path must be one
 * that the administrator chose. The library stays mapped until the process ends, as libraries are that start threads.
 * @throws QuorateError `hsm-library-invalid` (no such file, not a library for this machine, not PKCS#11, or its
 *   initialisation failed), `program-missing` (pkcs11js).
 */
export function openPkcs11Library(path: string): Pkcs11Library {
  const pkcs11js = loadPkcs11js();
  const module = new pkcs11js.PKCS11();
  try {
    module.load(path);
  } catch (error) {
    throw unloadable(path, error);
  }
  return new Pkcs11Library(path, pkcs11js, module, initialise(module, path));
}

function assertNoBrokenSlot([first]: readonly UnreadablePkcs11Slot[]): void {
  if (first === undefined) return;
  throw new QuorateError(first.code, `slot ${first.slot.toString()}: ${first.message}`, {
    hint: "quorate hsm tokens lists all slots. If this one still fails, see the vendor's log.",
  });
}

function initialise(module: PKCS11, path: string): boolean {
  try {
    const libraryParameters = process.env[PARAMETERS] ?? '';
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

/** What dlopen said, by the kind of fault only: its text can quote the file. */
function unloadable(path: string, error: unknown): QuorateError {
  const text = error instanceof Error ? error.message : '';
  const hint = 'Use the path of the PKCS#11 library (.so) that came with the HSM.';
  const answer = readPkcs11ReturnValue(error);
  const why =
    answer !== undefined
      ? `it does not return its list of functions (${answer.name} from C_GetFunctionList)`
      : /C_GetFunctionList/.test(text)
        ? 'it is not a PKCS#11 library'
        : /No such file or directory/.test(text) && text.startsWith(path)
          ? 'there is no such file'
          : /cannot open shared object file/.test(text)
            ? 'it, or a library that it needs, cannot be opened'
            : /invalid ELF header|file too short|wrong ELF class|Exec format/.test(text)
              ? 'it is not a library for this machine'
              : 'it cannot be loaded';
  return new QuorateError('hsm-library-invalid', `${path}: ${why}`, { hint });
}

const RW_SERIAL = 0x2 | 0x4;
const SO = 0;
const LABEL_BYTES = 32;

/** See `Pkcs11Library.initialiseToken`. */
function initialiseIn(
  library: Pkcs11Library,
  module: PKCS11,
  token: HsmToken,
  label: string,
  pins: { readonly so: Secret; readonly user: Secret },
): HsmToken {
  const bytes = assertLabel(label);
  const before = library.slots().tokens;
  // The label is 32 bytes padded with blanks, without an end (PKCS#11 2.40, C_InitToken).
  callPkcs11('C_InitToken', () =>
    module.C_InitToken(token.handle, pins.so.exposeText(), label + ' '.repeat(LABEL_BYTES - bytes)),
  );
  const made = findInitialisedToken(library, before, token, label);
  const session = callPkcs11('C_OpenSession', () => module.C_OpenSession(made.handle, RW_SERIAL));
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
  // SoftHSM 2.6.1 gives the token another slot the next time that it starts: this is the one that others will see.
  const { serial } = library.refresh(made);
  library.reinitialise();
  return library.findToken({ label, ...(serial === '' ? {} : { serial }) });
}

/** The number of its bytes. A blank at the end would be padding, so that the token would bear another label than was given. */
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

/** The initialised token: in the slot it was in, or in one that it moved to (SoftHSM gives it a new number). */
function findInitialisedToken(
  library: Pkcs11Library,
  before: readonly HsmToken[],
  token: HsmToken,
  label: string,
): HsmToken {
  const look = (): HsmToken[] => library.slots().tokens.filter((one) => one.flags.initialised && one.label === label);
  const same = look().find((one) => one.slot === token.slot);
  if (same !== undefined) return same;
  library.reinitialise();
  const known = new Set(before.filter(({ flags }) => flags.initialised).map(({ serial }) => serial));
  const [made, ...others] = look().filter((one) => one.slot === token.slot || !known.has(one.serial));
  if (made === undefined) {
    throw new QuorateError('hsm-token-missing', `the token was initialised as "${label}", but has disappeared`, {
      hint: 'Run quorate hsm tokens to list the available tokens.',
    });
  }
  if (others.length > 0) {
    throw new QuorateError('hsm-token-ambiguous', `more than one new token has the label "${label}"`);
  }
  return made;
}
