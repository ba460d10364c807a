/** A parsed public key. Its only valid text form is the scheme, a colon, and the raw key in padded base64. */
interface RawKey<S extends string> {
  readonly scheme: S;
  readonly raw: Uint8Array;
}

/**
 * Parses a public key's text form. Does not check that the key is a point on the curve.
 * @param lengths the raw key length in bytes, by scheme.
 * @returns undefined if the text is invalid.
 */
export function parseRawPublicKey<S extends string>(
  text: string,
  lengths: Readonly<Record<S, number>>,
): RawKey<S> | undefined {
  const [scheme = '', encoded = '', ...rest] = text.split(':');
  if (!Object.hasOwn(lengths, scheme) || rest.length > 0) return undefined;
  const raw = Buffer.from(encoded, 'base64');
  if (raw.length !== lengths[scheme as S] || raw.toString('base64') !== encoded) return undefined;
  return { scheme: scheme as S, raw: new Uint8Array(raw) };
}

/** Returns the text form of a raw public key. */
export function formatRawPublicKey(scheme: string, raw: Uint8Array): string {
  return `${scheme}:${Buffer.from(raw).toString('base64')}`;
}
