import { QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { ShareHeader } from './envelope.ts';

/** Whether a share was found to fit the public commitment of its set. */
export type CommitmentCheckResult = 'checked' | 'unchecked';

const VERIFIABLE_SCHEMES = ['feldman-secp256k1', 'feldman-ed25519'] as const;

type PublicShareData = Pick<ShareHeader, 'scheme' | 'threshold' | 'index' | 'commitment'>;

/**
 * Checks a share against its set's Feldman commitment (Feldman 1987): share · G = Σ Cₖ · indexᵏ. The share is a scalar of
 * 32 bytes, big-endian for secp256k1 (SEC 1), little-endian for Ed25519 (RFC 8032, RFC 9591). Shares of other schemes are
 * not looked into: `unchecked`.
 * @throws QuorateError `commitment-mismatch`, `share-invalid` (no scalar of that curve).
 */
export async function verifyShareCommitment(
  header: PublicShareData,
  share: Uint8Array,
): Promise<CommitmentCheckResult> {
  if (!isVerifiableScheme(header.scheme)) return 'unchecked';
  const fits =
    header.scheme === 'feldman-secp256k1'
      ? matchesCommitment((await import('@noble/curves/secp256k1.js')).secp256k1.Point, header, share, 'big')
      : matchesCommitment((await import('@noble/curves/ed25519.js')).ed25519.Point, header, share, 'little');
  if (!fits) throw mismatch('the share does not match the public commitment (Feldman VSS)');
  return 'checked';
}

/**
 * Checks what can be checked without a share: that the commitment has a point of the curve's group for each coefficient,
 * that the wallet's public key (the first) is one, and that the node's own public share is one.
 * @returns the wallet's public key, in hexadecimal, however its point was spelt; undefined for schemes that are not known here.
 * @throws QuorateError `commitment-mismatch`.
 */
export async function verifyPublicCommitment(header: PublicShareData): Promise<string | undefined> {
  if (!isVerifiableScheme(header.scheme)) return undefined;
  return header.scheme === 'feldman-secp256k1'
    ? verifyCommitmentOnCurve((await import('@noble/curves/secp256k1.js')).secp256k1.Point, header)
    : verifyCommitmentOnCurve((await import('@noble/curves/ed25519.js')).ed25519.Point, header);
}

/** Whether quorate checks the shares of a scheme itself. */
export function isVerifiableScheme(scheme: string): boolean {
  return VERIFIABLE_SCHEMES.some((one) => one === scheme);
}

interface Point<P> {
  add(other: P): P;
  multiply(scalar: bigint): P;
  equals(other: P): boolean;
  assertValidity(): void;
  isTorsionFree(): boolean;
  toHex(): string;
}

interface Curve<P extends Point<P>> {
  readonly BASE: P;
  readonly ZERO: P;
  readonly Fn: { readonly ORDER: bigint };
  fromHex(hex: string): P;
}

function matchesCommitment<P extends Point<P>>(
  curve: Curve<P>,
  header: PublicShareData,
  share: Uint8Array,
  order: 'big' | 'little',
): boolean {
  const points = pointsOf(curve, header);
  const scalar = scalarOf(share, order);
  if (scalar === undefined || scalar >= curve.Fn.ORDER) {
    throw new QuorateError('share-invalid', "the share is not a valid scalar for its scheme's curve", {
      hint: `The share must have 32 bytes, ${order}-endian, and be between zero and the order of the group. It has ${formatCount(share.length, 'byte', 'bytes')}.`,
    });
  }
  return curve.BASE.multiply(scalar).equals(publicShare(curve, points, header.index));
}

function verifyCommitmentOnCurve<P extends Point<P>>(curve: Curve<P>, header: PublicShareData): string {
  const points = pointsOf(curve, header);
  const [key] = points;
  if (key === undefined || key.equals(curve.ZERO) || publicShare(curve, points, header.index).equals(curve.ZERO)) {
    throw mismatch("the key share's public commitment corresponds to a key or share of zero");
  }
  return key.toHex();
}

function pointsOf<P extends Point<P>>(curve: Curve<P>, { threshold, commitment }: PublicShareData): readonly P[] {
  if (commitment.length !== threshold) {
    throw mismatch(
      `a threshold of ${threshold} requires ${threshold} points in the commitment, not ${commitment.length}`,
    );
  }
  try {
    return commitment.map((hex) => {
      const point = curve.fromHex(hex);
      point.assertValidity();
      if (!point.isTorsionFree()) throw new Error();
      return point;
    });
  } catch {
    throw mismatch("the key share's public commitment contains an invalid point");
  }
}

/** Horner's rule from the highest coefficient down. */
function publicShare<P extends Point<P>>(curve: Curve<P>, points: readonly P[], index: ShareHeader['index']): P {
  if (BigInt(index) === 0n || BigInt(index) >= curve.Fn.ORDER) {
    throw new QuorateError(
      'commitment-mismatch',
      'the index of a Feldman share must be above 0 and below the group order',
      {
        hint: "Use the share's x-coordinate. If the MPC library numbers parties from 0, this is usually the party id plus 1.",
      },
    );
  }
  return points.reduceRight(
    (sum, point) => (sum.equals(curve.ZERO) ? sum : sum.multiply(BigInt(index))).add(point),
    curve.ZERO,
  );
}

function scalarOf(share: Uint8Array, order: 'big' | 'little'): bigint | undefined {
  if (share.length !== 32) return undefined;
  const bytes = Uint8Array.from(share); // slice() of a Buffer would be a view, and the caller's share wiped below
  if (order === 'little') bytes.reverse();
  try {
    const scalar = BigInt(`0x${Buffer.from(bytes).toString('hex')}`);
    return scalar === 0n ? undefined : scalar;
  } finally {
    bytes.fill(0);
  }
}

function mismatch(what: string): QuorateError {
  return new QuorateError('commitment-mismatch', what, {
    hint: 'Do not use these shares: the MPC protocol produced inconsistent ones. Run the refresh again on all nodes.',
  });
}
