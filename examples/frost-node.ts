import { createHash } from 'node:crypto';
import type { FrostPublic, FrostSecret } from '@noble/curves/abstract/frost.js';
import { ed25519, ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { bytesToHex, hexToBytes } from '@noble/curves/utils.js';
import { type EpochShare, type Handover, writeShare } from 'quorate/node';
import { type KeygenParameters, runNode } from './command-line.ts';
import type { Mailbox } from './mailbox.ts';

/*
 * An example MPC node: threshold Ed25519 signatures with FROST (RFC 9591). It stores nothing itself.
 *
 *   node frost-node.ts keygen --mailbox m1 --node north --nodes north,south --threshold 2 |
 *     quorate shares put treasury --from-json
 *   quorate node boot treasury --exec -- node frost-node.ts sign challenge --mailbox m2
 *   quorate node boot treasury --exec -- node frost-node.ts refresh --mailbox m3 |
 *     quorate shares put treasury --from-json
 */

const SCHEME = 'feldman-ed25519';
const { Point } = ed25519;
const { Fn } = Point;
type Point = typeof Point.BASE;

/** Generates a key without a dealer, so that the private key never exists in one place. */
async function keygen(mailbox: Mailbox, { node, nodes, threshold }: KeygenParameters): Promise<void> {
  const getIndex = (name: string): bigint => BigInt(nodes.indexOf(name) + 1);
  const own = frost.DKG.round1(toIdentifier(getIndex(node)), { min: threshold, max: nodes.length });
  try {
    const commitments = [...(await mailbox.broadcast('commitments', own.public)).values()];
    const outgoing = frost.DKG.round2(own.secret, commitments);
    const incoming = await mailbox.exchange('parts', (peer) => lookUp(outgoing, toIdentifier(getIndex(peer))));
    const key = frost.DKG.round3(own.secret, commitments, [...incoming.values()]);
    await publish(mailbox, getIndex(node), key.public.commitments.map(bytesToHex), key.secret.signingShare);
  } finally {
    frost.DKG.clean(own.secret);
  }
}

/**
 * Replaces all shares and keeps the key (Herzberg et al., 1995): each node deals a random sharing of zero, and adds the
 * parts that it receives to its share. Old and new shares lie on different polynomials, so they do not combine.
 */
async function refresh(mailbox: Mailbox, { node, current }: Handover): Promise<void> {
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
    const isValid = Point.BASE.multiply(part).equals(evaluateCommitment(added, current.index));
    if (!isValid || added.length !== commitment.length) throw new Error(`${dealer} dealt an invalid part`);
    share = Fn.add(share, part);
    commitment = commitment.map((point, degree) => point.add(added[degree] ?? Point.ZERO));
  }
  const encoded = commitment.map((point) => point.toHex());
  await publish(mailbox, current.index, encoded, Fn.toBytes(share));
}

async function sign(mailbox: Mailbox, { node, current }: Handover, message: Uint8Array): Promise<Uint8Array> {
  const { secret, group } = loadKey(current);
  const { nonces, commitments } = frost.commit(secret);
  const allCommitments = [commitments, ...(await mailbox.broadcast('nonces', commitments)).values()];
  const own = frost.signShare(secret, group, nonces, allCommitments, message);
  const parts = (await mailbox.broadcast('signatures', own)).set(node, own);
  const byIdentifier = [...parts].map(([name, part]) => [toIdentifier(lookUp(current.indexes, name)), part] as const);
  // Throws unless the result is a valid signature.
  return frost.aggregate(group, allCommitments, message, Object.fromEntries(byIdentifier));
}

/** Writes the share for `quorate shares put --from-json`, once all nodes have computed the same commitment. */
async function publish(mailbox: Mailbox, index: bigint, commitment: string[], share: Uint8Array): Promise<void> {
  try {
    if (!Point.BASE.multiply(Fn.fromBytes(share)).equals(evaluateCommitment(commitment.map(parsePoint), index))) {
      throw new Error('the new share does not match the commitment');
    }
    // A dishonest node could have sent different commitments to different peers.
    await mailbox.agree('result', { commitment });
    // Every node contributed randomness to the commitment, so its hash identifies this run.
    const run = createHash('sha256').update(commitment.join('')).digest('hex');
    writeShare({ scheme: SCHEME, index, commitment, run, share });
  } finally {
    share.fill(0);
  }
}

/** Rebuilds the library's key from the handover: every node's public share follows from the commitment. */
function loadKey(current: EpochShare): { secret: FrostSecret; group: FrostPublic } {
  const points = current.commitment.map(parsePoint);
  const indexes = Object.values(current.indexes);
  const publicShares = indexes.map((index) => [toIdentifier(index), evaluateCommitment(points, index).toBytes()]);
  return {
    secret: { identifier: toIdentifier(current.index), signingShare: current.share } as FrostSecret,
    group: {
      signers: { min: current.threshold, max: indexes.length },
      commitments: current.commitment.map(hexToBytes),
      verifyingShares: Object.fromEntries(publicShares) as FrostPublic['verifyingShares'],
    },
  };
}

function evaluatePolynomial(coefficients: readonly bigint[], index: bigint): bigint {
  return coefficients.reduceRight((sum, coefficient) => Fn.add(Fn.mul(sum, index), coefficient));
}

function evaluateCommitment(points: readonly Point[], index: bigint): Point {
  return points.reduceRight((sum, point) => sum.multiplyUnsafe(index).add(point));
}

function parsePoint(hex: string): Point {
  const point = Point.fromHex(hex);
  if (!point.isTorsionFree()) throw new Error('a commitment has a point outside the prime-order group');
  return point;
}

function toIdentifier(index: bigint): string {
  return bytesToHex(Fn.toBytes(index));
}

function lookUp<T>(values: Readonly<Record<string, T>>, key: string): T {
  const value = values[key];
  if (value === undefined) throw new Error(`unknown node ${key}`);
  return value;
}

runNode({ scheme: SCHEME, keygen, refresh, sign });
