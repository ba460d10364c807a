import { QuorateError } from '../core/errors.ts';
import { type KeyFlag, type KeyInfo, keyQuery } from './pkcs11/keys.ts';
import type { RemoteSession } from './pkcs11/wire.ts';
import type { Mechanism } from './kms/envelope.ts';

/** Which key is meant; both must fit where both are given, and with neither the token must have only one. */
export interface KeyChoice {
  readonly label?: string;
  /** Hexadecimal, lower case, without 0x. */
  readonly id?: string;
}

/** `key "seal" (id 01)`, for messages. */
function describeKeyChoice({ label, id }: KeyChoice): string {
  const parts = [...(label === undefined ? [] : [`"${label}"`]), ...(id === undefined ? [] : [`(id ${id})`])];
  return parts.length === 0 ? 'key' : `key ${parts.join(' ')}`;
}

/** A CKA_ID as people write it, `01af` or `0x01AF`. @throws QuorateError `usage`. */
export function parseKeyId(text: string): string {
  const digits = text.replace(/^0x/i, '').toLowerCase();
  if (/^(?:[0-9a-f]{2}){1,64}$/.test(digits)) return digits;
  throw new QuorateError('usage', 'a key id must be hexadecimal, with two digits per byte, such as 01af');
}

/** How many keys a message names. */
const NAMED = 12;

/** Every key that the session sees, judged. One question after the other: a shared partition can hold thousands. */
export async function keysOf(session: RemoteSession): Promise<JudgedKey[]> {
  const keys: KeyInfo[] = [];
  for (const handle of await session.findHandles()) keys.push(await session.describeKey({ handle }));
  return judged(session, keys);
}

/** The keys that fit, judged. No other key of the token is read. */
export async function keysLike(session: RemoteSession, choice: KeyChoice): Promise<JudgedKey[]> {
  const found = await session.findKeys(keyQuery(choice));
  // The other half of a pair may bear another label; only the id joins them.
  const halves = found.filter((key) => key.class !== 'secret' && key.id.length > 0);
  const known = new Set(found.map(({ handle }) => hex(handle)));
  for (const half of choice.id === undefined ? halves : []) {
    const other = half.class === 'private' ? 'public' : 'private';
    if (found.some((key) => key.class === other && hex(key.id) === hex(half.id))) continue;
    for (const key of await session.findKeys({ id: half.id, class: other })) {
      if (!known.has(hex(key.handle))) found.push(key);
      known.add(hex(key.handle));
    }
  }
  return judged(session, found);
}

/**
 * The one key that is meant.
 * @throws QuorateError `hsm-key-missing`, naming what is there, or `hsm-key-ambiguous`.
 */
export async function findKey(session: RemoteSession, choice: KeyChoice): Promise<JudgedKey> {
  const fitting = Object.keys(choice).length === 0 ? await keysOf(session) : await keysLike(session, choice);
  const [key, ...others] = fitting;
  if (key === undefined) {
    throw new QuorateError('hsm-key-missing', `the token has no ${describeKeyChoice(choice)}`, {
      hint: await whatIsThere(session),
    });
  }
  if (others.length > 0) {
    throw new QuorateError('hsm-key-ambiguous', `${fitting.length} keys match: ${describeKeyChoice(choice)}`, {
      hint: `Choose one by its id: ${fitting
        .slice(0, NAMED)
        .map(({ id }) => id)
        .join(', ')}.`,
    });
  }
  return key;
}

async function whatIsThere(session: RemoteSession): Promise<string> {
  const handles = await session.findHandles();
  const names = new Set<string>();
  // Both halves of a pair bear one name.
  for (const handle of handles.slice(0, 2 * NAMED)) {
    const { label, id } = await session.describeKey({ handle });
    names.add(label === '' ? `(id ${hex(id)})` : `"${label}"`);
  }
  if (names.size === 0) return 'The token has no keys. Create one with quorate hsm keygen.';
  const shown = [...names].slice(0, NAMED);
  const more = handles.length > 2 * NAMED || names.size > NAMED ? ' and more: quorate hsm inspect lists them all' : '';
  return `Available keys: ${shown.join(', ')}${more}.`;
}

/** Whether a value is protected is seen by asking for it, where the token does not call it sensitive. */
async function judged(session: RemoteSession, keys: readonly KeyInfo[]): Promise<JudgedKey[]> {
  const kept = new Set<KeyInfo>();
  for (const key of keys) {
    const isOpen = key.class !== 'public' && key.flags.sensitive !== true && key.flags.extractable === false;
    if (isOpen && (await session.tryToReadValue(key)) !== 'readable') kept.add(key);
  }
  return judgeKeys(keys, kept);
}

/** What is wrong with a key: `unfit` keys must not seal anything, the rest should be known. */
interface KeyFault {
  readonly severity: 'unfit' | 'warning';
  readonly text: string;
}

/** A key of a token, or both halves of an RSA pair, and what to think of it. */
export interface JudgedKey {
  readonly label: string;
  /** CKA_ID, hexadecimal. */
  readonly id: string;
  /** `AES-256`, `RSA-3072`, ... */
  readonly type: string;
  /** The secret key, the private one of a pair, or a public key whose private one is missing. */
  readonly key: KeyInfo;
  readonly publicKey: KeyInfo | undefined;
  /** What it can be used for under a seal; nothing while it is unfit. */
  readonly mechanisms: readonly Mechanism[];
  readonly faults: readonly KeyFault[];
}

const WIDE: readonly KeyFlag[] = ['sign', 'verify', 'wrap', 'unwrap', 'derive'];
const RSA_LEAST = 2048;
const RSA_WANTED = 3072;
const AES_WANTED = 256;

const NO_KEYS: ReadonlySet<KeyInfo> = new Set();

/** What a seal's mechanisms are called in the list of a token. */
export const MECHANISM_NAMES: Readonly<Record<Mechanism, string>> = {
  'aes-gcm': 'CKM_AES_GCM',
  'rsa-oaep': 'CKM_RSA_PKCS_OAEP',
};

/** A key as it can be used on a token that offers these mechanisms. */
export function withOffer(key: JudgedKey, offered: ReadonlySet<string>): JudgedKey {
  const lacking = key.mechanisms.map((one) => MECHANISM_NAMES[one]).filter((name) => !offered.has(name));
  if (lacking.length === 0) return key;
  const faults = [unfit(`the token does not support ${lacking.join(', ')}`), ...key.faults];
  return { ...key, mechanisms: key.mechanisms.filter((one) => offered.has(MECHANISM_NAMES[one])), faults };
}

const COPIES = 'copies may exist';

/** A key that was made this moment: what the token says of its past, which some never tell right, means nothing. */
export function withoutPast(key: JudgedKey): JudgedKey {
  return { ...key, faults: key.faults.filter(({ text }) => !text.endsWith(COPIES)) };
}

/**
 * Joins RSA pairs by id and length, or by label where they have no id, and judges every key. Sorted by label, then id.
 * @param kept keys whose value the token was seen to refuse, whatever it says of them.
 */
export function judgeKeys(keys: readonly KeyInfo[], kept: ReadonlySet<KeyInfo> = NO_KEYS): JudgedKey[] {
  const publics = new Set(keys.filter((key) => key.class === 'public'));
  const judged = keys
    .filter((key) => key.class !== 'public')
    .map((key) => {
      const half = key.class === 'private' ? halfOf(key, [...publics]) : undefined;
      if (half !== undefined) publics.delete(half);
      return judge(key, half, kept);
    });
  return [...judged, ...[...publics].map((key) => judge(key, undefined, kept))].toSorted(
    (a, b) => a.label.localeCompare(b.label) || a.id.localeCompare(b.id),
  );
}

function halfOf(key: KeyInfo, publics: readonly KeyInfo[]): KeyInfo | undefined {
  const like = publics.filter((one) => hex(one.id) === hex(key.id) && one.type === key.type && one.bits === key.bits);
  return like.find(({ label }) => label === key.label) ?? (key.id.length > 0 ? like[0] : undefined);
}

function judge(key: KeyInfo, publicKey: KeyInfo | undefined, kept: ReadonlySet<KeyInfo>): JudgedKey {
  const faults =
    key.class === 'public' ? [unfit('its private key is not on this token')] : faultsOf(key, publicKey, kept.has(key));
  return {
    label: key.label,
    id: hex(key.id),
    type: key.bits === undefined ? key.type : `${key.type}-${key.bits}`,
    key,
    publicKey,
    mechanisms: faults.some(({ severity }) => severity === 'unfit') ? [] : mechanismsOf(key),
    faults,
  };
}

function mechanismsOf(key: KeyInfo): Mechanism[] {
  if (key.type === 'AES') return ['aes-gcm'];
  return key.type === 'RSA' ? ['rsa-oaep'] : [];
}

function faultsOf(key: KeyInfo, publicKey: KeyInfo | undefined, isKept: boolean): KeyFault[] {
  const { flags, bits, type } = key;
  const faults: KeyFault[] = [];
  if (flags.extractable !== false)
    faults.push(unfit(told(flags.extractable, 'the key can be extracted', 'extractable')));
  if (flags.sensitive !== true && !isKept)
    faults.push(unfit(told(flags.sensitive, 'its value is not protected', 'sensitive')));
  if (flags.neverExtractable === false && flags.extractable === false) {
    faults.push(keyWarning(`it was extractable before: ${COPIES}`));
  }
  if (flags.alwaysSensitive === false && flags.sensitive === true) {
    faults.push(keyWarning(`its value was unprotected before: ${COPIES}`));
  }
  if (flags.local === false)
    faults.push(keyWarning(`the token does not report that it generated the key (some tokens never do): ${COPIES}`));
  if (flags.private === false) faults.push(keyWarning('it can be used without the PIN'));
  if (flags.token === false) faults.push(unfit('it is a session key, not stored on the token'));
  const opensOthers = flags.decrypt === true && flags.wrap === true;
  if (opensOthers)
    faults.push(keyWarning('with both wrap and decrypt, it can be used to extract other keys of the token'));
  const wide = WIDE.filter((flag) => flags[flag] === true && !(opensOthers && flag === 'wrap'));
  if (wide.length > 0) faults.push(keyWarning(`it is also allowed to ${wide.join(', ')}`));
  if (type === 'AES') {
    if (flags.encrypt !== true || flags.decrypt !== true)
      faults.push(unfit('it is not allowed to both encrypt and decrypt'));
    if (bits !== undefined && bits < AES_WANTED) faults.push(keyWarning(`it has ${bits} bits; AES-256 is recommended`));
  } else if (type === 'RSA') {
    if (flags.decrypt !== true) faults.push(unfit('it is not allowed to decrypt'));
    // quorate-kms makes the public key of what the private one tells; OpenBao's own plugins want the object.
    if (publicKey === undefined)
      faults.push(keyWarning('its public key is not on this token, but the built-in pkcs11 seals need it'));
    if (bits !== undefined && bits < RSA_LEAST) faults.push(unfit(`the key size of ${bits} bits is too small`));
    else if (bits !== undefined && bits < RSA_WANTED)
      faults.push(keyWarning(`it has ${bits} bits; 3072 or more are recommended`));
  } else {
    faults.push(unfit('a seal needs an AES or RSA key'));
  }
  return faults;
}

const unfit = (text: string): KeyFault => ({ severity: 'unfit', text });
const keyWarning = (text: string): KeyFault => ({ severity: 'warning', text });

function told(value: boolean | undefined, words: string, attribute: string): string {
  return value === undefined ? `the token does not report whether it is ${attribute}` : words;
}

/** `0a1b`, for CKA_ID. */
export function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}
