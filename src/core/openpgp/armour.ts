import { isUtf8 } from 'node:buffer';

/** One `-----BEGIN PGP ...-----` block, in the form that every reader of armour takes. */
interface Block {
  /** `MESSAGE`, `PUBLIC KEY BLOCK`. */
  readonly kind: string;
  readonly text: string;
  /** What the block holds, without headers and checksum: radix-64 in one line. */
  readonly body: string;
}

const BEGIN = /^-----BEGIN PGP ([A-Z ]+)-----$/;
const HEADER = /^[A-Za-z][A-Za-z-]*: /;
const CHECKSUM = /^=[A-Za-z0-9+/]{4}$/;

/** Whether these are packets, not text: each starts with a byte that has its highest bit set (RFC 9580, section 4.2). */
export function isBinaryPgp(input: Uint8Array): boolean {
  const [first = 0, second] = input;
  const isUtf16 = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  return first >= 0x80 && !isUtf16 && !isUtf8(input);
}

/**
 * The blocks in a text, whatever a mail or a web page has put around them and into them: quoting, other blanks, blank lines
 * too many or too few. A block without its end is none.
 */
export function findArmouredBlocks(text: string): readonly Block[] {
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.replace(/^[>|\s]*(?:- (?=-----))?/, '').trimEnd());
  const blocks: Block[] = [];
  for (const [start, line] of lines.entries()) {
    const [, kind] = BEGIN.exec(line) ?? [];
    if (kind === undefined) continue;
    const end = lines.indexOf(`-----END PGP ${kind}-----`, start);
    if (end < 0) continue;
    const inside = lines.slice(start + 1, end).filter((one) => one !== '' && !HEADER.test(one));
    const body = inside.filter((one) => !CHECKSUM.test(one)).map((one) => one.replaceAll(/\s+/g, ''));
    blocks.push({ kind, text: [line, '', ...inside, lines[end], ''].join('\n'), body: body.join('') });
  }
  return blocks;
}

/** The bytes that a text is in base64 (standard or for URLs, padded or not) or hexadecimal; undefined when it is neither. */
export function decodeBase64OrHex(text: string): Uint8Array | undefined {
  const dense = text.replaceAll(/\s+/g, '');
  if (/^(?:[0-9a-fA-F]{2})+$/.test(dense)) return Uint8Array.from(Buffer.from(dense, 'hex'));
  const [, digits] = /^([A-Za-z0-9+/_-]+)={0,2}$/.exec(dense) ?? [];
  return digits === undefined || digits.length % 4 === 1 ? undefined : Uint8Array.from(Buffer.from(dense, 'base64'));
}
