import { createHash, randomBytes } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { encodeSecretHex } from '../../core/hex.ts';
import { Secret } from '../../core/secret.ts';
import { tryConvertToUtf8 } from '../../core/text-encoding.ts';
import { parseSharePaperCopy } from './share-paper-copy.ts';
import { diagnoseInvalidShare, diagnoseShareSize } from './parse-errors.ts';
import { extractSharesFromText, stripWhitespaceBytes } from './extract-shares.ts';

/** Vault's layout: 32 bytes of data, then one byte x. The only share of a 1 of 1 has no x. */
const SHARE_BYTES = 33;
const SINGLE_SHARE_BYTES = 32;
const SALT_BYTES = 16;

/** One Shamir share of the root key or recovery key. The code that parsed it wipes `bytes`. */
export interface Share {
  readonly bytes: Secret;
  /** The x-coordinate: two lower-case hexadecimal digits, `00` for the only share of a 1 of 1. */
  readonly x: string;
}

/** SHA-256 of the 16-byte salt followed by the share's 32 or 33 bytes. Both fields are lower-case hexadecimal. */
interface Fingerprint {
  readonly salt: string;
  readonly sha256: string;
}

/**
 * Parses a share in hexadecimal (any case) or base64: bare, in a format that extract-shares.ts supports, or as a paper
 * copy. OpenBao 2.7.2 and Vault 1.14.0 print both encodings.
 * @param options.single the share is the only one of a 1 of 1, which has 32 bytes and no x.
 * @throws QuorateError `share-invalid`, which describes the input without quoting it.
 */
export function parseShare(text: Secret, options: { readonly single?: boolean } = {}): Share {
  const single = options.single === true;
  return text.expose((raw) =>
    withShares(raw, single ? SINGLE_SHARE_BYTES : SHARE_BYTES, (found, utf8) => {
      const [share, ...others] = found;
      if (share !== undefined && others.length === 0) return createShare(share);
      if (share !== undefined) {
        throw new QuorateError('share-invalid', `the input contains ${found.length} shares, but only one is expected`, {
          hint: 'Submit one share at a time. To select the second share in a file, use FILE#2.',
        });
      }
      // Check for the other size first: character-level diagnosis fails on a quoted, labelled or double-encoded share.
      if (withShares(raw, single ? SHARE_BYTES : SINGLE_SHARE_BYTES, ({ length }) => length > 0))
        throw diagnoseShareSize({ single });
      const characters = stripWhitespaceBytes(utf8);
      try {
        throw diagnoseInvalidShare(raw, characters, { single });
      } finally {
        characters.fill(0);
      }
    }),
  );
}

/**
 * Returns one share from a text that contains several, encoded as by `encodeShareAsHex`. The caller wipes it.
 * @param number the share's position in the text, starting at 1.
 * @throws QuorateError `share-invalid` if the text contains fewer shares.
 */
export function selectShareByNumber(text: Secret, number: number): Secret {
  const pick = (size: number): Secret | number =>
    text.expose((raw) =>
      withShares(raw, size, (found) => {
        const share = found[number - 1];
        return share === undefined ? found.length : encodeSecretHex(share);
      }),
    );
  const picked = pick(SHARE_BYTES);
  const share = picked === 0 ? pick(SINGLE_SHARE_BYTES) : picked;
  if (typeof share !== 'number') return share;
  throw new QuorateError('share-invalid', `share ${number} was requested, but the input contains only ${share}`);
}

function withShares<T>(
  raw: Uint8Array,
  size: number,
  callback: (found: readonly Uint8Array[], utf8: Uint8Array) => T,
): T {
  const utf8 = tryConvertToUtf8(raw);
  let found: readonly Uint8Array[] = [];
  try {
    const paper = parseSharePaperCopy(utf8);
    found = paper === undefined ? extractSharesFromText(utf8, size) : [paper];
    return callback(
      found.filter(({ length }) => length === size),
      utf8,
    );
  } finally {
    for (const one of [utf8, ...found]) one.fill(0);
  }
}

/** Encodes a share for the server: lower-case hexadecimal, as ASCII bytes. The caller wipes the result. */
export function encodeShareAsHex(share: Share): Secret {
  return share.bytes.expose((bytes) => encodeSecretHex(bytes));
}

/**
 * Returns the salted fingerprint that identifies a share in a roster. To reproduce it from the hexadecimal share:
 * `printf %s%s "$salt" "$share" | xxd -r -p | sha256sum`.
 * @param salt 32 hexadecimal digits; random by default.
 */
export function fingerprintShare(share: Share, salt = randomBytes(SALT_BYTES).toString('hex')): Fingerprint {
  if (!/^[0-9a-f]{32}$/.test(salt))
    throw new QuorateError('bug', 'the salt of a share fingerprint must be 32 lower-case hexadecimal digits');
  const sha256 = share.bytes.expose((bytes) =>
    createHash('sha256').update(Buffer.from(salt, 'hex')).update(bytes).digest('hex'),
  );
  return { salt, sha256 };
}

/** Reports whether `fingerprint` was computed from `share`. */
export function matchesShareFingerprint(share: Share, fingerprint: Fingerprint): boolean {
  return fingerprintShare(share, fingerprint.salt).sha256 === fingerprint.sha256;
}

function createShare(bytes: Uint8Array): Share {
  if (bytes.length === SINGLE_SHARE_BYTES) return { bytes: new Secret(bytes), x: '00' };
  const x = bytes[SHARE_BYTES - 1] ?? 0;
  if (x === 0) {
    throw new QuorateError('share-invalid', 'that is not a share: its x-coordinate (the last byte) is 0', {
      hint: 'Vault never issues a share whose last byte is 0. Check the last characters for a typing error.',
    });
  }
  return { bytes: new Secret(bytes), x: x.toString(16).padStart(2, '0') };
}
