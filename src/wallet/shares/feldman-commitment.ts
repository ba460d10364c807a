import { QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { ShareHeader } from './envelope.ts';

/** Whether a share was verified against its public commitment. */
export type CommitmentCheckResult = 'checked' | 'unchecked';

const VERIFIABLE_SCHEMES = ['feldman-secp256k1', 'feldman-ed25519'] as const;

type PublicShareData = Pick<ShareHeader, 'scheme' | 'threshold' | 'index' | 'commitment'>;

/**
 * Verifies a share against its Feldman commitment (Feldman 1987): share · G = Σ Cₖ · indexᵏ. The share is a 32-byte
 * scalar, big-endian for secp256k1 (SEC 1) and little-endian for Ed25519 (RFC 8032, RFC 9591). Returns `unchecked` for
 * other schemes.
 * @throws QuorateError `commitment-mismatch`, `share-invalid` (not a scalar of that curve).
 */
export async function verifyShareCommitment(
  header: PublicShareData,
  share: Uint8Array,
): Promise<CommitmentCheckResult> {
  if (!isVerifiableScheme(header.scheme)) return 'unchecked';
  const matches =
    header.scheme === 'feldman-secp256k1'
      ? matchesCommitment((await import('@noble/curves/secp256k1.js')).secp256k1.Point, header, share, 'big')
      : matchesCommitment((await import('@noble/curves/ed25519.js')).ed25519.Point, header, share, 'little');
  if (!matches) throw commitmentMismatchError('the share does not match the public commitment (Feldman VSS)');
  return 'checked';
}

/**
 * Verifies a commitment without a share: it must have one point of the curve's group per coefficient, and neither the
 * wallet's public key (the first point) nor the node's public share may be the identity.
 * @returns the wallet's public key in canonical hexadecimal form; undefined for unsupported schemes.
 * @throws QuorateError `commitment-mismatch`.
 */
export async function verifyPublicCommitment(header: PublicShareData): Promise<string | undefined> {
  if (!isVerifiableScheme(header.scheme)) return undefined;
  return header.scheme === 'feldman-secp256k1'
    ? verifyCommitmentOnCurve((await import('@noble/curves/secp256k1.js')).secp256k1.Point, header)
    : verifyCommitmentOnCurve((await import('@noble/curves/ed25519.js')).ed25519.Point, header);
}

/** Reports whether quorate can verify a scheme's shares without a verifier program. */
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
  byteOrder: 'big' | 'little',
): boolean {
  const points = parseCommitmentPoints(curve, header);
  const scalar = parseScalar(share, byteOrder);
  if (scalar === undefined || scalar >= curve.Fn.ORDER) {
    throw new QuorateError('share-invalid', "the share is not a valid scalar for its scheme's curve", {
      hint: `The share must have 32 bytes, ${byteOrder}-endian, and be between zero and the order of the group. This share has ${formatCount(share.length, 'byte', 'bytes')}.`,
    });
  }
  return curve.BASE.multiply(scalar).equals(computePublicShare(curve, points, header.index));
}

function verifyCommitmentOnCurve<P extends Point<P>>(curve: Curve<P>, header: PublicShareData): string {
  const points = parseCommitmentPoints(curve, header);
  const [key] = points;
  if (
    key === undefined ||
    key.equals(curve.ZERO) ||
    computePublicShare(curve, points, header.index).equals(curve.ZERO)
  ) {
    throw commitmentMismatchError(
      "the key share's public commitment (its verification data) is invalid: it implies that the key or the share is zero",
    );
  }
  return key.toHex();
}

function parseCommitmentPoints<P extends Point<P>>(
  curve: Curve<P>,
  { scheme, threshold, commitment }: PublicShareData,
): readonly P[] {
  if (commitment.length !== threshold) {
    throw commitmentMismatchError(
      `a threshold of ${threshold} requires ${threshold} points in the commitment, not ${commitment.length}`,
    );
  }
  try {
    return commitment.map((hex) => {
      // An x-only point (BIP 340) has an even y-coordinate.
      const point = curve.fromHex(scheme === 'feldman-secp256k1' && hex.length === 64 ? `02${hex}` : hex);
      point.assertValidity();
      if (!point.isTorsionFree()) throw new Error();
      return point;
    });
  } catch {
    throw commitmentMismatchError(
      "the key share's public commitment (its verification data) contains a value that is not a valid curve point",
    );
  }
}

/** Evaluates the commitment at `index` by Horner's rule. */
function computePublicShare<P extends Point<P>>(curve: Curve<P>, points: readonly P[], index: ShareHeader['index']): P {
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

function parseScalar(share: Uint8Array, byteOrder: 'big' | 'little'): bigint | undefined {
  if (share.length !== 32) return undefined;
  const bytes = Uint8Array.from(share); // slice() of a Buffer would be a view, and the caller's share wiped below
  if (byteOrder === 'little') bytes.reverse();
  try {
    const scalar = BigInt(`0x${Buffer.from(bytes).toString('hex')}`);
    return scalar === 0n ? undefined : scalar;
  } finally {
    bytes.fill(0);
  }
}

function commitmentMismatchError(message: string): QuorateError {
  return new QuorateError('commitment-mismatch', message, {
    hint: 'Do not use these shares: the MPC protocol produced inconsistent ones. Run the refresh again on all nodes.',
  });
}
