import { X509Certificate } from 'node:crypto';
import { readFileWithLimit } from './files/files.ts';
import { decodeTextLeniently } from './text-encoding.ts';

/*
 * Converts certificates to PEM, which servers and Node require. Accepts the forms that CAs, Windows and Kubernetes
 * produce: PEM with surrounding text, DER, a PKCS#7 chain, or any of these in base64.
 */

const PEM = /-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----[^]+?-----END (?:X509 |TRUSTED )?CERTIFICATE-----/g;
const PKCS7_PEM = /-----BEGIN (?:PKCS7|CMS)-----([^]+?)-----END/;

/** Reads a certificate file as PEM. Returns the text unchanged if it is already PEM or contains no certificate. */
export async function readCertificates(path: string): Promise<string> {
  const bytes = await readFileWithLimit(path);
  const text = decodeTextLeniently(bytes);
  return text.includes('-----BEGIN CERTIFICATE') ? text : extractCertificates(bytes).join('\n') || text;
}

/** Returns every certificate in a file as PEM. PEM blocks are not validated. */
export function extractCertificates(bytes: Uint8Array): readonly string[] {
  if (bytes[0] === SEQUENCE && (bytes[1] ?? 0) >= 0x80) return convertDerToPem(bytes);
  const text = decodeTextLeniently(bytes);
  const blocks = text.match(PEM);
  if (blocks !== null) return blocks;
  const [, chain] = PKCS7_PEM.exec(text) ?? [];
  const dense = (chain ?? text).replaceAll(/\s+/g, '');
  if (dense === '' || !/^[A-Za-z0-9+/]+={0,2}$/.test(dense)) return [];
  return extractCertificates(Buffer.from(dense, 'base64'));
}

const SEQUENCE = 0x30;
/** The ASN.1 tag `[0]`, which marks both the content of a PKCS#7 message and its certificates. */
const CONTEXT_TAG_0 = 0xa0;

function convertDerToPem(bytes: Uint8Array): readonly string[] {
  try {
    return [new X509Certificate(bytes).toString()];
  } catch {
    return readPkcs7Certificates(bytes).flatMap((one) => convertDerToPem(one));
  }
}

/** Returns the certificates of a PKCS#7 SignedData (RFC 2315, section 9.1). A certificates-only message is in DER. */
function readPkcs7Certificates(bytes: Uint8Array): readonly Uint8Array[] {
  const inside = (from: Uint8Array, tag: number): Uint8Array =>
    splitDerValues(from).find((part) => part.tag === tag)?.content ?? new Uint8Array();
  const signedData = inside(inside(inside(bytes, SEQUENCE), CONTEXT_TAG_0), SEQUENCE);
  return splitDerValues(inside(signedData, CONTEXT_TAG_0)).map(({ whole }) => whole);
}

interface DerValue {
  readonly tag: number;
  readonly whole: Uint8Array;
  readonly content: Uint8Array;
}

/** Splits consecutive DER values, stopping at the first malformed one. */
function splitDerValues(bytes: Uint8Array): readonly DerValue[] {
  const parts: DerValue[] = [];
  for (let at = 0; at + 2 <= bytes.length;) {
    const short = bytes[at + 1] ?? 0;
    const more = short > 0x80 ? short - 0x80 : 0;
    const length = more === 0 ? short : bytes.subarray(at + 2, at + 2 + more).reduce((sum, one) => sum * 256 + one, 0);
    const start = at + 2 + more;
    if (short === 0x80 || start + length > bytes.length) break;
    const content = bytes.subarray(start, start + length);
    parts.push({ tag: bytes[at] ?? 0, whole: bytes.subarray(at, start + length), content });
    at = start + length;
  }
  return parts;
}
