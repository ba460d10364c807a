import type { Handle, PKCS11 } from 'pkcs11js';
import { QuorateError, type ErrorCode } from '../../core/errors.ts';
import { callPkcs11 } from './errors.ts';

/** The flags of a token (CKF_* of CK_TOKEN_INFO, PKCS#11 2.40 section 3.2). */
const TOKEN_FLAGS = {
  writeProtected: 0x2,
  loginRequired: 0x4,
  userPinSet: 0x8,
  /** The PIN can be entered on the device. Many such devices also accept one from the program. */
  protectedPath: 0x100,
  initialised: 0x400,
  /** At least one wrong PIN was entered since the last correct one. */
  userPinCountLow: 0x1_0000,
  /** One more wrong PIN locks it. */
  userPinFinalTry: 0x2_0000,
  userPinLocked: 0x4_0000,
  userPinToBeChanged: 0x8_0000,
  soPinCountLow: 0x10_0000,
  soPinFinalTry: 0x20_0000,
  soPinLocked: 0x40_0000,
  soPinToBeChanged: 0x80_0000,
  errorState: 0x100_0000,
} as const;

type TokenFlag = keyof typeof TOKEN_FLAGS;

/** A token's CK_TOKEN_INFO, read afresh on each call. Text fields are unchanged except for their padding. */
interface TokenInfo {
  /** The slot's number (CK_SLOT_ID, up to 64 bits), which some libraries change when a token is initialised or moved. */
  readonly slot: bigint;
  /** Empty before the token was initialised. */
  readonly label: string;
  readonly manufacturer: string;
  readonly model: string;
  readonly serial: string;
  readonly hardware: string;
  readonly firmware: string;
  readonly flags: Readonly<Record<TokenFlag, boolean>>;
  readonly minPinLength: number;
  readonly maxPinLength: number;
}

/** A token and its slot. Holds no session; `handle` is valid only for the library that it came from. */
export interface HsmToken extends TokenInfo {
  readonly handle: Handle;
}

/** Selects a token. Every given field must match; an empty selector matches the only initialised token. */
export interface HsmTokenSelector {
  readonly label?: string;
  readonly slot?: bigint;
  readonly serial?: string;
}

/** Decodes a CK_ULONG from pkcs11js: 4 or 8 bytes in native order, which is little-endian where Node runs. */
export function decodeUlong(handle: Uint8Array): bigint {
  let value = 0n;
  for (const byte of handle.toReversed()) value = (value << 8n) | BigInt(byte);
  return value;
}

/** Parses a slot number, `123` or `0x7b`. Returns undefined for other text. */
export function parseSlot(text: string): bigint | undefined {
  return /^(?:0x[0-9a-f]{1,16}|\d{1,20})$/i.test(text) ? BigInt(text) : undefined;
}

/** Removes the padding of a PKCS#11 string. */
export const trimPkcs11Padding = (text: string): string => text.replace(/[\0 ]+$/, '');
/** Formats a CK_VERSION. */
export const formatPkcs11Version = ({ major, minor }: { readonly major: number; readonly minor: number }): string =>
  `${major}.${minor}`;

/** Reports whether a value is known. CK_UNAVAILABLE_INFORMATION has all bits set. */
const isAvailable = (number: number): boolean => number < 2 ** 32 - 1;

/**
 * Reads a slot's CK_TOKEN_INFO.
 * @throws as `toPkcs11Error`; `hsm-token-missing` if the slot is empty.
 */
export function readHsmTokenInfo(module: PKCS11, handle: Handle): HsmToken {
  const info = callPkcs11('C_GetTokenInfo', () => module.C_GetTokenInfo(handle));
  const reported = Object.fromEntries(
    Object.entries(TOKEN_FLAGS).map(([name, bit]) => [name, (info.flags & bit) !== 0]),
  ) as Record<TokenFlag, boolean>;
  // A token with a user PIN is initialised, whether or not it sets that flag.
  const flags = { ...reported, initialised: reported.initialised || reported.userPinSet };
  return {
    handle,
    slot: decodeUlong(handle),
    // The label of an uninitialised token is meaningless.
    label: flags.initialised ? trimPkcs11Padding(info.label) : '',
    manufacturer: trimPkcs11Padding(info.manufacturerID),
    model: trimPkcs11Padding(info.model),
    serial: trimPkcs11Padding(info.serialNumber),
    hardware: formatPkcs11Version(info.hardwareVersion),
    firmware: formatPkcs11Version(info.firmwareVersion),
    flags,
    minPinLength: isAvailable(info.minPinLen) ? info.minPinLen : 0,
    maxPinLength: isAvailable(info.maxPinLen) && info.maxPinLen > 0 ? info.maxPinLen : Infinity,
  };
}

/** Formats a selector for messages: `label "seal", slot 3`. */
function describeChoice({ label, slot, serial }: HsmTokenSelector): string {
  const parts = [
    ...(label === undefined ? [] : [`label "${label}"`]),
    ...(slot === undefined ? [] : [`slot ${slot.toString()}`]),
    ...(serial === undefined ? [] : [`serial ${serial}`]),
  ];
  return parts.join(', ');
}

/**
 * Returns the only token that matches the selector.
 * @throws QuorateError `hsm-token-missing` if none matches, `hsm-token-ambiguous` if several do.
 */
export function selectHsmToken(tokens: readonly HsmToken[], selector: HsmTokenSelector): HsmToken {
  const { label, slot, serial } = selector;
  const hasCriteria = label !== undefined || slot !== undefined || serial !== undefined;
  const matches = tokens.filter(
    (token) =>
      (label === undefined || token.label === label) &&
      (slot === undefined || token.slot === slot) &&
      (serial === undefined || token.serial === serial) &&
      (hasCriteria || token.flags.initialised),
  );
  const [token, ...others] = matches;
  const description = hasCriteria ? `token with ${describeChoice(selector)}` : 'initialised token';
  if (token === undefined) {
    throw new QuorateError('hsm-token-missing', `there is no ${description}`, {
      hint: describeAvailableTokens(tokens, selector),
    });
  }
  if (others.length > 0) {
    throw new QuorateError('hsm-token-ambiguous', `more than one ${description} was found (${matches.length})`, {
      hint: `Choose one by its serial number: ${matches.map((one) => one.serial).join(', ')}.`,
    });
  }
  return token;
}

/** Builds the hint for a missing token, from the tokens that are present. */
function describeAvailableTokens(tokens: readonly HsmToken[], { label, slot }: HsmTokenSelector): string {
  if (slot !== undefined) {
    return 'Run quorate hsm tokens to list the slots. Slot numbers can change, unlike labels and serial numbers.';
  }
  const initialised = tokens.filter(({ flags }) => flags.initialised);
  if (initialised.length === 0) {
    return 'No token is initialised. Check that the HSM is connected, or initialise a new token with quorate hsm init.';
  }
  const replacement = initialised.find((one) => one.label === label);
  return replacement === undefined
    ? `Available tokens: ${initialised.map((one) => `"${one.label}"`).join(', ')}.`
    : `An HSM token with the serial number ${replacement.serial} has this label: if it is the replacement, use that serial number.`;
}

/** A slot whose token information cannot be read. */
export interface UnreadablePkcs11Slot {
  readonly slot: bigint;
  /** The code from `toPkcs11Error`. */
  readonly code: ErrorCode;
  /** The error message, without the slot number. */
  readonly message: string;
}

/** The contents of a library's slots. */
export interface Pkcs11SlotList {
  readonly tokens: readonly HsmToken[];
  readonly broken: readonly UnreadablePkcs11Slot[];
}
