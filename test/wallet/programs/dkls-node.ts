import { createHash } from 'node:crypto';
import { type Handover, writeShare } from 'quorate/node';
import { type KeygenParameters, runNode } from '../../../examples/command-line.ts';
import type { Mailbox } from '../../../examples/mailbox.ts';
import { type KeygenSession, type Keyshare, loadDkls, type Message } from './dkls-library.ts';

/*
 * An MPC node with threshold ECDSA on secp256k1 (DKLs23), with the command line of examples/frost-node.ts. Unlike a
 * FROST share, its share is large and opaque to quorate, and its indexes start at 0. The library's licence allows only
 * non-commercial use (see CONTRIBUTING.md), so this program is never bundled.
 */

const dkls = loadDkls();

const SCHEME = 'dkls23';
const DIGEST_BYTES = 32;
/** The BIP 32 path of the wallet's own key. */
const ROOT_PATH = 'm';

type Parties = ReadonlyMap<string, number>;

async function keygen(mailbox: Mailbox, { node, nodes, threshold }: KeygenParameters): Promise<void> {
  const session = new dkls.KeygenSession(nodes.length, threshold, nodes.indexOf(node));
  await generateShare(mailbox, session, node, new Map(nodes.map((name, index) => [name, index])));
}

async function refresh(mailbox: Mailbox, handover: Handover): Promise<void> {
  const session = dkls.KeygenSession.initKeyRotation(loadShare(handover));
  await generateShare(mailbox, session, handover.node, listParties(handover));
}

/** Runs the four rounds that key generation and key rotation have in common. */
async function generateShare(mailbox: Mailbox, session: KeygenSession, node: string, parties: Parties): Promise<void> {
  const first = await route(mailbox, 'keygen-1', parties, [session.createFirstMessage()]);
  const second = await route(mailbox, 'keygen-2', parties, session.handleMessages(first));
  const own = session.calculateChainCodeCommitment();
  const received = (await mailbox.broadcast('chain-code', own)).set(node, own);
  const chainCodes = [...parties].toSorted(([, a], [, b]) => a - b).map(([name]) => received.get(name)!);
  const third = await route(mailbox, 'keygen-3', parties, session.handleMessages(second));
  const fourth = await route(mailbox, 'keygen-4', parties, session.handleMessages(third, chainCodes));
  session.handleMessages(fourth);

  const keyshare = session.keyshare();
  const commitment = [Buffer.from(keyshare.publicKey).toString('hex')];
  // The chain code commitments are public, and randomised in every run.
  const run = createHash('sha256').update(Buffer.concat(chainCodes)).digest('hex');
  await mailbox.agree('result', { commitment, run });
  writeShare({ scheme: SCHEME, index: keyshare.partyId, commitment, run, share: keyshare.toBytes() });
}

/** Signs a digest. The signature is r and s, 32 bytes each. */
async function sign(mailbox: Mailbox, handover: Handover, digest: Uint8Array): Promise<Uint8Array> {
  if (digest.length !== DIGEST_BYTES) throw new Error(`the message must be a digest of ${DIGEST_BYTES} bytes`);
  const { threshold } = handover.current;
  const parties = listParties(handover);
  const session = new dkls.SignSession(loadShare(handover), ROOT_PATH);
  const first = await route(mailbox, 'sign-1', parties, [session.createFirstMessage()]);
  if (first.length + 1 !== threshold) throw new Error(`DKLs23 needs exactly ${threshold} signers: use --signers`);
  const second = await route(mailbox, 'sign-2', parties, session.handleMessages(first));
  const third = await route(mailbox, 'sign-3', parties, session.handleMessages(second));
  session.handleMessages(third);
  const last = await route(mailbox, 'sign-4', parties, [session.lastMessage(digest)]);
  return Buffer.concat(session.combine(last));
}

/** Delivers one round. A message without a recipient goes to all peers. */
async function route(mailbox: Mailbox, round: string, parties: Parties, outgoing: Message[]): Promise<Message[]> {
  const incoming = await mailbox.exchange(round, (peer) => {
    const message = outgoing.find(({ to_id }) => to_id === undefined || to_id === parties.get(peer));
    if (message === undefined) throw new Error(`round ${round} has no message for ${peer}`);
    return { payload: message.payload, to: message.to_id };
  });
  return [...incoming].map(([peer, { payload, to }]) => new dkls.Message(payload, parties.get(peer)!, to));
}

function loadShare({ current }: Handover): Keyshare {
  const keyshare = dkls.Keyshare.fromBytes(current.share);
  const publicKey = Buffer.from(keyshare.publicKey).toString('hex');
  if (BigInt(keyshare.partyId) !== current.index || publicKey !== current.commitment[0]) {
    throw new Error("the share does not match the handover's index and public key");
  }
  return keyshare;
}

function listParties({ current }: Handover): Parties {
  return new Map(Object.entries(current.indexes).map(([name, index]) => [name, Number(index)]));
}

runNode({ scheme: SCHEME, keygen, refresh, sign });
