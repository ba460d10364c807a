import type { FrostPublic, FrostSecret } from '@noble/curves/abstract/frost.js';
import { ed25519, ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { bytesToHex, hexToBytes } from '@noble/curves/utils.js';
import type { KeygenParameters } from './command-line.ts';
import type { Mailbox } from './mailbox.ts';

/* Threshold Ed25519 signatures with FROST (RFC 9591). This file knows nothing about quorate, and stores nothing. */

/** One node's share of a key, with the key's public data. */
export interface FrostKey {
  /** Every node's x-coordinate, by name. */
  readonly indexes: Readonly<Record<string, bigint>>;
  /** The Feldman commitment in hexadecimal: as many points as the threshold, the public key first. */
  readonly commitment: readonly string[];
  readonly share: Uint8Array;
}

const { Point } = ed25519;
const { Fn } = Point;
export type Point = typeof Point.BASE;

/** Generates a key without a dealer, so that the private key never exists in one place. */
export async function keygen(mailbox: Mailbox, { node, nodes, threshold }: KeygenParameters): Promise<FrostKey> {
  const indexes = assignIndexes(nodes);
  const own = frost.DKG.round1(toIdentifier(lookUp(indexes, node)), { min: threshold, max: nodes.length });
  try {
    const commitments = [...(await mailbox.broadcast('commitments', own.public)).values()];
    const outgoing = frost.DKG.round2(own.secret, commitments);
    const incoming = await mailbox.exchange('parts', (peer) => lookUp(outgoing, toIdentifier(lookUp(indexes, peer))));
    const key = frost.DKG.round3(own.secret, commitments, [...incoming.values()]);
    const commitment = key.public.commitments.map(bytesToHex);
    return await checkKey(mailbox, node, { indexes, commitment, share: key.secret.signingShare });
  } finally {
    frost.DKG.clean(own.secret);
  }
}

/**
 * Replaces all shares and keeps the key (Herzberg et al., 1995): each node deals a random sharing of zero, and adds the
 * parts that it receives to its share. Old and new shares lie on different polynomials, so they do not combine.
 */
export async function refresh(mailbox: Mailbox, node: string, current: FrostKey): Promise<FrostKey> {
  // The constant term is zero. It is never sent, so a peer cannot choose another one and change the key.
  const coefficients = current.commitment.slice(1).map(() => Fn.fromBytes(frost.utils.randomScalar()));
  const deal = (name: string): { points: string[]; part: bigint } => ({
    points: coefficients.map((coefficient) => Point.BASE.multiply(coefficient).toHex()),
    part: evaluatePolynomial([0n, ...coefficients], lookUp(current.indexes, name)),
  });
  const dealings = (await mailbox.exchange('parts', deal)).set(node, deal(node));

  let share = Fn.fromBytes(current.share);
  let commitment = current.commitment.map(parsePoint);
  for (const [dealer, { points, part }] of dealings) {
    const added = [Point.ZERO, ...points.map(parsePoint)];
    // Feldman's check: the part lies on the polynomial that the dealer committed to.
    const isValid = Point.BASE.multiply(part).equals(evaluateCommitment(added, lookUp(current.indexes, node)));
    if (!isValid || added.length !== commitment.length) throw new Error(`${dealer} dealt an invalid part`);
    share = Fn.add(share, part);
    commitment = commitment.map((point, degree) => point.add(added[degree] ?? Point.ZERO));
  }
  const encoded = commitment.map((point) => point.toHex());
  return checkKey(mailbox, node, { indexes: current.indexes, commitment: encoded, share: Fn.toBytes(share) });
}

export async function sign(
  mailbox: Mailbox,
  node: string,
  current: FrostKey,
  message: Uint8Array,
): Promise<Uint8Array> {
  const { secret, group } = loadKey(node, current);
  const { nonces, commitments } = frost.commit(secret);
  const allCommitments = [commitments, ...(await mailbox.broadcast('nonces', commitments)).values()];
  const own = frost.signShare(secret, group, nonces, allCommitments, message);
  const parts = (await mailbox.broadcast('signatures', own)).set(node, own);
  const byIdentifier = [...parts].map(([name, part]) => [toIdentifier(lookUp(current.indexes, name)), part] as const);
  // Throws unless the result is a valid signature.
  return frost.aggregate(group, allCommitments, message, Object.fromEntries(byIdentifier));
}

/** Returns a new key once its share matches the commitment, and all nodes have computed the same commitment. */
export async function checkKey(mailbox: Mailbox, node: string, key: FrostKey): Promise<FrostKey> {
  try {
    const expected = evaluateCommitment(key.commitment.map(parsePoint), lookUp(key.indexes, node));
    if (!Point.BASE.multiply(Fn.fromBytes(key.share)).equals(expected)) {
      throw new Error('the new share does not match the commitment');
    }
    // A dishonest node could have sent different commitments to different peers.
    await mailbox.agree('result', { commitment: key.commitment });
    return key;
  } catch (error) {
    key.share.fill(0);
    throw error;
  }
}

export function assignIndexes(nodes: readonly string[]): Record<string, bigint> {
  return Object.fromEntries(nodes.map((name, position) => [name, BigInt(position + 1)]));
}

/** Rebuilds the library's key: every node's public share follows from the commitment. */
function loadKey(node: string, current: FrostKey): { secret: FrostSecret; group: FrostPublic } {
  const points = current.commitment.map(parsePoint);
  const indexes = Object.values(current.indexes);
  const publicShares = indexes.map((index) => [toIdentifier(index), evaluateCommitment(points, index).toBytes()]);
  return {
    secret: { identifier: toIdentifier(lookUp(current.indexes, node)), signingShare: current.share } as FrostSecret,
    group: {
      signers: { min: points.length, max: indexes.length },
      commitments: current.commitment.map(hexToBytes),
      verifyingShares: Object.fromEntries(publicShares) as FrostPublic['verifyingShares'],
    },
  };
}

function evaluatePolynomial(coefficients: readonly bigint[], index: bigint): bigint {
  return coefficients.reduceRight((sum, coefficient) => Fn.add(Fn.mul(sum, index), coefficient));
}

export function evaluateCommitment(points: readonly Point[], index: bigint): Point {
  return points.reduceRight((sum, point) => sum.multiplyUnsafe(index).add(point));
}

export function parsePoint(hex: string): Point {
  const point = Point.fromHex(hex);
  if (!point.isTorsionFree()) throw new Error('a commitment has a point outside the prime-order group');
  return point;
}

export function toIdentifier(index: bigint): string {
  return bytesToHex(Fn.toBytes(index));
}

export function lookUp<T>(values: Readonly<Record<string, T>>, key: string): T {
  const value = values[key];
  if (value === undefined) throw new Error(`unknown node ${key}`);
  return value;
}
