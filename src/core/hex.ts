import { Secret } from './secret.ts';

/** Hexadecimal encoding for secrets. Works on bytes only, because an intermediate string could not be wiped. */

/** Encodes as lower-case hexadecimal ASCII, followed by `ending`. The caller wipes the result. */
export function encodeSecretHex(bytes: Uint8Array, ending = ''): Secret {
  const suffix = new TextEncoder().encode(ending);
  const text = new Uint8Array(bytes.length * 2 + suffix.length);
  try {
    for (const [index, byte] of bytes.entries()) {
      text[index * 2] = hexDigit(byte >> 4);
      text[index * 2 + 1] = hexDigit(byte & 15);
    }
    text.set(suffix, bytes.length * 2);
    return new Secret(text);
  } finally {
    text.fill(0);
  }
}

/** Decodes exactly `size` bytes from digits of either case, or returns undefined. The caller wipes the result. */
export function decodeHex(text: Uint8Array, size: number): Uint8Array | undefined {
  if (text.length !== size * 2) return undefined;
  const bytes = new Uint8Array(size);
  for (let index = 0; index < text.length; index += 2) {
    const high = parseHexDigit(text[index]);
    const low = parseHexDigit(text[index + 1]);
    if (high < 0 || low < 0) {
      bytes.fill(0);
      return undefined;
    }
    bytes[index / 2] = high * 16 + low;
  }
  return bytes;
}

/** Returns the value of a hexadecimal digit, or -1 for any other character. */
export function parseHexDigit(character = 0): number {
  if (character >= 0x30 && character <= 0x39) return character - 0x30;
  const letter = character | 0x20;
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : -1;
}

function hexDigit(value: number): number {
  return value < 10 ? 0x30 + value : 0x57 + value;
}
