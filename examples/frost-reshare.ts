import { isDeepStrictEqual } from 'node:util';
import { ed25519, ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { bytesToHex } from '@noble/curves/utils.js';
import type { ReshareParameters } from './command-line.ts';
import {
  assignIndexes,
  checkKey,
  evaluateCommitment,
  type FrostKey,
  lookUp,
  parsePoint,
  toIdentifier,
} from './frost.ts';
import type { Mailbox } from './mailbox.ts';

/*
 * Moves a FROST key to other nodes or another threshold (Desmedt and Jajodia, 1997, with the checks of Wong, Wang and
 * Wing, 2002). The dealers' shares, each multiplied by its Lagrange coefficient, add up to the private key. Each dealer
 * shares its summand among the new nodes, and each new node adds its parts. The private key never exists in one place.
 */

const { Point } = ed25519;
const { Fn } = Point;

/** A dealer's message to one node. */
export interface Dealing {
  /** The old key's public data, which a joining node does not have. */
  readonly old: Omit<FrostKey, 'share'>;
  /** The Feldman commitment to the dealer's polynomial. */
  readonly points: readonly string[];
  /** Secret. A leaving node receives none. */
  readonly part: Uint8Array | undefined;
}

/** @returns this node's new share, or undefined if it leaves. */
export async function reshare(
  mailbox: Mailbox,
  parameters: ReshareParameters,
  current: FrostKey | undefined,
): Promise<FrostKey | undefined> {
  const { node, nodes, dealers, publicKey } = parameters;
  const deal = dealers.includes(node) ? createDealer(parameters, current) : () => undefined;
  const received = (await mailbox.exchange('parts', deal)).set(node, deal(node));

  let share = 0n;
  let sum = Array.from({ length: parameters.threshold }, () => Point.ZERO);
  const old = current ?? received.get(dealers[0] ?? '')?.old;
  for (const dealer of dealers) {
    const dealing = received.get(dealer);
    if (old === undefined || dealing === undefined || !isValidDealing(parameters, old, dealer, dealing)) {
      throw new Error(`${dealer} dealt an invalid part`);
    }
    sum = sum.map((point, degree) => point.add(parsePoint(dealing.points[degree] ?? '')));
    if (dealing.part !== undefined) share = Fn.add(share, Fn.fromBytes(dealing.part));
    dealing.part?.fill(0);
  }
  const commitment = sum.map((point) => point.toHex());
  // A joining node trusts only the public key that its operator gave it.
  if (commitment[0] !== publicKey) throw new Error('the new shares belong to another public key');

  if (nodes.includes(node)) {
    return checkKey(mailbox, node, { indexes: assignIndexes(nodes), commitment, share: Fn.toBytes(share) });
  }
  await mailbox.agree('result', { commitment });
  return undefined;
}

function createDealer(
  { node, nodes, threshold, dealers }: ReshareParameters,
  current: FrostKey | undefined,
): (peer: string) => Dealing {
  if (current === undefined) throw new Error('a dealer needs its share: run it under "quorate node boot"');
  const { indexes, commitment } = current;
  const summand = Fn.toBytes(Fn.mul(Fn.fromBytes(current.share), getLagrangeCoefficient(indexes, dealers, node)));
  // The library numbers the recipients from 1, as assignIndexes does.
  const dealt = frost.trustedDealer({ min: threshold, max: nodes.length }, undefined, summand);
  summand.fill(0);
  return (peer) => ({
    old: { indexes, commitment },
    points: dealt.public.commitments.map(bytesToHex),
    part: nodes.includes(peer)
      ? lookUp(dealt.secretShares, toIdentifier(lookUp(assignIndexes(nodes), peer))).signingShare
      : undefined,
  });
}

function isValidDealing(
  { node, nodes, threshold, dealers }: ReshareParameters,
  { indexes, commitment }: Dealing['old'],
  dealer: string,
  { old, points, part }: Dealing,
): boolean {
  if (!isDeepStrictEqual(old, { indexes, commitment }) || points.length !== threshold) return false;
  // The dealer shared its real summand: the old commitment determines the polynomial's constant term.
  const publicShare = evaluateCommitment(commitment.map(parsePoint), lookUp(indexes, dealer));
  if (points[0] !== publicShare.multiply(getLagrangeCoefficient(indexes, dealers, dealer)).toHex()) return false;
  if (!nodes.includes(node)) return true;
  // Feldman's check: the part lies on that polynomial.
  const expected = evaluateCommitment(points.map(parsePoint), lookUp(assignIndexes(nodes), node));
  return part !== undefined && Point.BASE.multiply(Fn.fromBytes(part)).equals(expected);
}

/** Returns the weight of a dealer's share in the interpolation of the dealers' shares at zero. */
function getLagrangeCoefficient(indexes: FrostKey['indexes'], dealers: readonly string[], dealer: string): bigint {
  const own = lookUp(indexes, dealer);
  const others = dealers.filter((name) => name !== dealer).map((name) => lookUp(indexes, name));
  return others.reduce((product, index) => Fn.mul(product, Fn.div(index, Fn.sub(index, own))), 1n);
}
