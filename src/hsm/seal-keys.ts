import { QuorateError } from '../core/errors.ts';
import { type Pkcs11KeyFlag, type Pkcs11KeyInfo, buildKeyQuery } from './pkcs11/keys.ts';
import type { OutOfProcessPkcs11Session } from './pkcs11/ipc-messages.ts';
import type { SealMechanism } from './kms/envelope.ts';

/** Selects a key. Every given field must match; an empty selector requires that the HSM token has only one key. */
export interface HsmKeySelector {
  readonly label?: string;
  /** Hexadecimal, lower case, without 0x. */
  readonly id?: string;
}

/** Formats a selector for messages: `key "seal" (id 01)`. */
function describeKeyChoice({ label, id }: HsmKeySelector): string {
  const parts = [...(label === undefined ? [] : [`"${label}"`]), ...(id === undefined ? [] : [`(id ${id})`])];
  return parts.length === 0 ? 'key' : `key ${parts.join(' ')}`;
}

/**
 * Parses a CKA_ID such as `01af` or `0x01AF`.
 * @throws QuorateError `usage`.
 */
export function parseKeyId(text: string): string {
  const digits = text.replace(/^0x/i, '').toLowerCase();
  if (/^(?:[0-9a-f]{2}){1,64}$/.test(digits)) return digits;
  throw new QuorateError('usage', 'a key id must be hexadecimal, with two digits per byte, such as 01af');
}

/** The maximum number of keys that a message lists. */
const MAX_LISTED_KEYS = 12;

/** Evaluates every key that the session sees. Reads one key per call, because a shared partition can hold thousands. */
export async function listHsmKeys(session: OutOfProcessPkcs11Session): Promise<EvaluatedHsmKey[]> {
  const keys: Pkcs11KeyInfo[] = [];
  for (const handle of await session.findHandles()) keys.push(await session.describeKey({ handle }));
  return probeAndEvaluateKeys(session, keys);
}

/** Evaluates the matching keys, without reading unrelated ones. */
export async function findMatchingHsmKeys(
  session: OutOfProcessPkcs11Session,
  choice: HsmKeySelector,
): Promise<EvaluatedHsmKey[]> {
  const found = await session.findKeys(buildKeyQuery(choice));
  // The other key of a pair may have a different label; only the ID links them.
  const halves = found.filter((key) => key.class !== 'secret' && key.id.length > 0);
  const known = new Set(found.map(({ handle }) => bytesToHex(handle)));
  for (const half of choice.id === undefined ? halves : []) {
    const other = half.class === 'private' ? 'public' : 'private';
    if (found.some((key) => key.class === other && bytesToHex(key.id) === bytesToHex(half.id))) continue;
    for (const key of await session.findKeys({ id: half.id, class: other })) {
      if (!known.has(bytesToHex(key.handle))) found.push(key);
      known.add(bytesToHex(key.handle));
    }
  }
  return probeAndEvaluateKeys(session, found);
}

/**
 * Finds the only key that matches the selector.
 * @throws QuorateError `hsm-key-missing`, listing the available keys, or `hsm-key-ambiguous`.
 */
export async function findHsmKey(session: OutOfProcessPkcs11Session, choice: HsmKeySelector): Promise<EvaluatedHsmKey> {
  const fitting =
    Object.keys(choice).length === 0 ? await listHsmKeys(session) : await findMatchingHsmKeys(session, choice);
  const [key, ...others] = fitting;
  if (key === undefined) {
    throw new QuorateError('hsm-key-missing', `the token has no ${describeKeyChoice(choice)}`, {
      hint: await describeAvailableKeys(session),
    });
  }
  if (others.length > 0) {
    throw new QuorateError('hsm-key-ambiguous', `${fitting.length} keys match: ${describeKeyChoice(choice)}`, {
      hint: `Choose one by its id: ${fitting
        .slice(0, MAX_LISTED_KEYS)
        .map(({ id }) => id)
        .join(', ')}.`,
    });
  }
  return key;
}

async function describeAvailableKeys(session: OutOfProcessPkcs11Session): Promise<string> {
  const handles = await session.findHandles();
  const names = new Set<string>();
  // Both keys of a pair have the same name.
  for (const handle of handles.slice(0, 2 * MAX_LISTED_KEYS)) {
    const { label, id } = await session.describeKey({ handle });
    names.add(label === '' ? `(id ${bytesToHex(id)})` : `"${label}"`);
  }
  if (names.size === 0) return 'The HSM token has no keys. Create one with quorate hsm keygen.';
  const shown = [...names].slice(0, MAX_LISTED_KEYS);
  const more =
    handles.length > 2 * MAX_LISTED_KEYS || names.size > MAX_LISTED_KEYS
      ? ' and more: quorate hsm inspect lists them all'
      : '';
  return `Available keys: ${shown.join(', ')}${more}.`;
}

/** Evaluates keys. For keys that are not marked sensitive, tries to read the value to see whether it is protected. */
async function probeAndEvaluateKeys(
  session: OutOfProcessPkcs11Session,
  keys: readonly Pkcs11KeyInfo[],
): Promise<EvaluatedHsmKey[]> {
  const kept = new Set<Pkcs11KeyInfo>();
  for (const key of keys) {
    const isOpen = key.class !== 'public' && key.flags.sensitive !== true && key.flags.extractable === false;
    if (isOpen && (await session.tryToReadValue(key)) !== 'readable') kept.add(key);
  }
  return evaluateHsmKeys(keys, kept);
}

/** A problem with a key. An `unfit` key must not be used for a seal; warnings are informational. */
interface KeyProblem {
  readonly severity: 'unfit' | 'warning';
  readonly text: string;
  /** Set if the warning is that the key may have been exposed earlier, so that copies may exist. */
  readonly isAboutHistory?: true;
}

/** A key or RSA pair on an HSM token, with its evaluation. */
export interface EvaluatedHsmKey {
  readonly label: string;
  /** CKA_ID, hexadecimal. */
  readonly id: string;
  /** `AES-256`, `RSA-3072`, ... */
  readonly type: string;
  /** The secret key, the private key of a pair, or a public key whose private key is missing. */
  readonly key: Pkcs11KeyInfo;
  readonly publicKey: Pkcs11KeyInfo | undefined;
  /** The seal mechanisms that the key supports; empty if it is unfit. */
  readonly mechanisms: readonly SealMechanism[];
  readonly faults: readonly KeyProblem[];
}

const UNNEEDED_KEY_USAGES: readonly Pkcs11KeyFlag[] = ['sign', 'verify', 'wrap', 'unwrap', 'derive'];
const MIN_RSA_BITS = 2048;
const RECOMMENDED_RSA_BITS = 3072;
const RECOMMENDED_AES_BITS = 256;

const NO_KEYS: ReadonlySet<Pkcs11KeyInfo> = new Set();

/** The names of the seal mechanisms in an HSM token's mechanism list. */
export const MECHANISM_NAMES: Readonly<Record<SealMechanism, string>> = {
  'aes-gcm': 'CKM_AES_GCM',
  'rsa-oaep': 'CKM_RSA_PKCS_OAEP',
};

/** Restricts a key's mechanisms to those that its HSM token offers. */
export function restrictToSupportedMechanisms(key: EvaluatedHsmKey, offered: ReadonlySet<string>): EvaluatedHsmKey {
  const lacking = key.mechanisms.map((one) => MECHANISM_NAMES[one]).filter((name) => !offered.has(name));
  if (lacking.length === 0) return key;
  const faults = [unfitProblem(`the token does not support ${lacking.join(', ')}`), ...key.faults];
  return { ...key, mechanisms: key.mechanisms.filter((one) => offered.has(MECHANISM_NAMES[one])), faults };
}

/**
 * Drops the warnings about earlier exposure from a newly generated key. Some HSM tokens always misreport those
 * attributes.
 */
export function omitPastExposureWarnings(key: EvaluatedHsmKey): EvaluatedHsmKey {
  return { ...key, faults: key.faults.filter(({ isAboutHistory }) => isAboutHistory !== true) };
}

/**
 * Pairs RSA keys by ID and size, or by label if they have no ID, and evaluates every key. Sorts by label, then ID.
 * @param kept keys whose value the HSM token refused to reveal, whatever their attributes say.
 */
export function evaluateHsmKeys(
  keys: readonly Pkcs11KeyInfo[],
  kept: ReadonlySet<Pkcs11KeyInfo> = NO_KEYS,
): EvaluatedHsmKey[] {
  const publics = new Set(keys.filter((key) => key.class === 'public'));
  const judged = keys
    .filter((key) => key.class !== 'public')
    .map((key) => {
      const half = key.class === 'private' ? findPublicHalf(key, [...publics]) : undefined;
      if (half !== undefined) publics.delete(half);
      return evaluateKey(key, half, kept);
    });
  return [...judged, ...[...publics].map((key) => evaluateKey(key, undefined, kept))].toSorted(
    (a, b) => a.label.localeCompare(b.label) || a.id.localeCompare(b.id),
  );
}

function findPublicHalf(key: Pkcs11KeyInfo, publics: readonly Pkcs11KeyInfo[]): Pkcs11KeyInfo | undefined {
  const like = publics.filter(
    (one) => bytesToHex(one.id) === bytesToHex(key.id) && one.type === key.type && one.bits === key.bits,
  );
  return like.find(({ label }) => label === key.label) ?? (key.id.length > 0 ? like[0] : undefined);
}

function evaluateKey(
  key: Pkcs11KeyInfo,
  publicKey: Pkcs11KeyInfo | undefined,
  kept: ReadonlySet<Pkcs11KeyInfo>,
): EvaluatedHsmKey {
  const faults =
    key.class === 'public'
      ? [unfitProblem('its private key is not on this token')]
      : findKeyProblems(key, publicKey, kept.has(key));
  return {
    label: key.label,
    id: bytesToHex(key.id),
    type: key.bits === undefined ? key.type : `${key.type}-${key.bits}`,
    key,
    publicKey,
    mechanisms: faults.some(({ severity }) => severity === 'unfit') ? [] : listSealMechanisms(key),
    faults,
  };
}

function listSealMechanisms(key: Pkcs11KeyInfo): SealMechanism[] {
  if (key.type === 'AES') return ['aes-gcm'];
  return key.type === 'RSA' ? ['rsa-oaep'] : [];
}

function findKeyProblems(key: Pkcs11KeyInfo, publicKey: Pkcs11KeyInfo | undefined, isKept: boolean): KeyProblem[] {
  const { flags, bits, type } = key;
  const faults: KeyProblem[] = [];
  if (flags.extractable !== false)
    faults.push(unfitProblem(describeFlagProblem(flags.extractable, 'the key can be extracted', 'extractable')));
  if (flags.sensitive !== true && !isKept)
    faults.push(
      unfitProblem(
        describeFlagProblem(flags.sensitive, "the key's value is not protected (CKA_SENSITIVE)", 'sensitive'),
      ),
    );
  if (flags.neverExtractable === false && flags.extractable === false) {
    faults.push(pastExposureWarning('the key was extractable in the past'));
  }
  if (flags.alwaysSensitive === false && flags.sensitive === true) {
    faults.push(pastExposureWarning("the key's value was readable in the past (CKA_ALWAYS_SENSITIVE is false)"));
  }
  if (flags.local === false)
    faults.push(pastExposureWarning('the token does not report that it generated the key (some tokens never do)'));
  if (flags.private === false) faults.push(keyWarning('the key can be used without the PIN'));
  if (flags.token === false) faults.push(unfitProblem('it is a session key, not stored on the token'));
  const opensOthers = flags.decrypt === true && flags.wrap === true;
  if (opensOthers)
    faults.push(
      keyWarning('the key allows both wrap and decrypt, so it can be used to extract other keys from the HSM token'),
    );
  const wide = UNNEEDED_KEY_USAGES.filter((flag) => flags[flag] === true && !(opensOthers && flag === 'wrap'));
  if (wide.length > 0) faults.push(keyWarning(`the key is also allowed to ${wide.join(', ')}`));
  if (type === 'AES') {
    if (flags.encrypt !== true || flags.decrypt !== true)
      faults.push(unfitProblem('the key is not allowed to both encrypt and decrypt'));
    if (bits !== undefined && bits < RECOMMENDED_AES_BITS)
      faults.push(keyWarning(`the key has ${bits} bits; AES-256 is recommended`));
  } else if (type === 'RSA') {
    if (flags.decrypt !== true) faults.push(unfitProblem('the key is not allowed to decrypt'));
    // quorate-kms derives the public key from the private key's attributes; OpenBao's own plugins need the object.
    if (publicKey === undefined)
      faults.push(
        keyWarning("the public key is not on this HSM token, but the server's built-in pkcs11 seal needs it"),
      );
    if (bits !== undefined && bits < MIN_RSA_BITS)
      faults.push(unfitProblem(`the key size of ${bits} bits is too small`));
    else if (bits !== undefined && bits < RECOMMENDED_RSA_BITS)
      faults.push(keyWarning(`the key has ${bits} bits; 3072 or more are recommended`));
  } else {
    faults.push(unfitProblem('a seal needs an AES or RSA key'));
  }
  return faults;
}

const unfitProblem = (text: string): KeyProblem => ({ severity: 'unfit', text });
const keyWarning = (text: string): KeyProblem => ({ severity: 'warning', text });
const pastExposureWarning = (cause: string): KeyProblem => ({
  ...keyWarning(`${cause}: copies may exist`),
  isAboutHistory: true,
});

function describeFlagProblem(value: boolean | undefined, words: string, attribute: string): string {
  return value === undefined ? `the HSM token does not report whether the key is ${attribute}` : words;
}

/** Formats bytes, such as a CKA_ID, as hexadecimal: `0a1b`. */
export function bytesToHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
