import { combine, split } from 'shamir-secret-sharing';

/** Shamir's scheme over GF(2^8). A share has one byte for each byte of the secret, and then its x-coordinate. */

/** Splits a secret into `count` shares. The caller wipes them. */
export function splitSecret(secret: Uint8Array, count: number, threshold: number): Promise<Uint8Array[]> {
  return split(secret, count, threshold);
}

/** Reconstructs a secret, which the caller wipes. Too few or wrong shares give a wrong secret and no error. */
export async function combineShares(shares: readonly Uint8Array[]): Promise<Uint8Array> {
  // The library rejects Buffer and other Uint8Array subclasses.
  const copies = shares.map((share) => Uint8Array.from(share));
  try {
    return await combine(copies);
  } finally {
    for (const copy of copies) copy.fill(0);
  }
}
