import { QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { sha256 } from '../record/line-format.ts';
import { listSentCeremonyInvitations } from './sent-invitations.ts';
import { type CeremonyInvitation, hashCeremonyScriptInInvitation } from './invitation.ts';
import type { CustodianReceipt, CustodianReceiptBody } from './custodian-receipt.ts';

/** Someone whose receipt counts, and what is known of their share. */
export interface AuthorisedReceiptSigner {
  readonly holder: string;
  /** The fingerprint of their SSH key, `SHA256:...`. */
  readonly ssh?: string | undefined;
  /** Of the share that is wanted, where it is known beforehand. */
  readonly share?: { readonly x: string; readonly fingerprint: string };
}

/**
 * Whether a receipt is for exactly this: this ceremony, script, step and nonce, one of the invitations that were handed
 * out, and a signature by the key that the roster has for that custodian.
 * @param key the key that signed, as the signature's check told; undefined when it did not hold.
 * @throws QuorateError `signature-invalid`, `receipt-mismatch`, `receipt-duplicate`.
 */
export function verifyCustodianReceipt(
  run: Pick<CeremonyContext, 'events' | 'cluster'>,
  invitation: CeremonyInvitation,
  signers: readonly AuthorisedReceiptSigner[],
  held: readonly CustodianReceiptBody[],
  { body }: CustodianReceipt,
  key: string | undefined,
): AuthorisedReceiptSigner {
  const signer = signers.find(({ ssh }) => ssh !== undefined && ssh === key);
  if (key === undefined || signer?.holder !== body.custodian) {
    const whose = signer === undefined ? 'a key that belongs to no custodian of this ceremony' : signer.holder;
    throw new QuorateError(
      'signature-invalid',
      key === undefined
        ? `the receipt in the name of ${body.custodian} has an invalid signature`
        : `the receipt in the name of ${body.custodian} was signed by ${whose}`,
      { hint: 'Call the custodian. They must sign receipts with the SSH key listed for them in the custodian roster.' },
    );
  }
  const mismatch = findFirstMismatch(run, invitation, body);
  if (mismatch !== undefined) {
    throw new QuorateError('receipt-mismatch', `${body.custodian}'s receipt is for another ${mismatch}`, {
      hint: "The custodian's signed receipt or its invitation is out of date. Send the custodian the newest invitation.",
    });
  }
  const { share } = signer;
  if (share !== undefined && (share.x !== body.x || share.fingerprint !== body.fingerprint)) {
    throw new QuorateError(
      'receipt-mismatch',
      `the share in ${body.custodian}'s receipt does not match the custodian roster`,
      {
        hint: "Compare the custodian's copy of the roster file with yours.",
      },
    );
  }
  if (held.some(({ custodian }) => custodian === body.custodian)) {
    throw new QuorateError('receipt-duplicate', `${body.custodian}'s receipt was already received`, {
      hint: "Each custodian's signed receipt counts only once. Wait for the next custodian.",
    });
  }
  return signer;
}

/**
 * Whether a receipt is for an invitation of this ceremony that is over, signed by whom it names, and not kept yet:
 * whoever ran the ceremony was away when it came. It tells what happened, and counts for nothing any more.
 */
export function isReceiptForEarlierInvitation(
  run: Pick<CeremonyContext, 'events'>,
  { task, round, ...invitation }: CeremonyInvitation,
  signers: readonly AuthorisedReceiptSigner[],
  { body, bytes }: CustodianReceipt,
  key: string | undefined,
): boolean {
  const now = body.nonce === task.nonce && body.round === round;
  const mine = body.ceremony === invitation.ceremony && body.script === hashCeremonyScriptInInvitation(invitation);
  if (now || !mine || !matchesSentInvitation(run, body)) return false;
  const digest = sha256(bytes);
  if (run.events.some((one) => one.event === 'receipt' && one.digest === digest)) return false;
  return key !== undefined && signers.some(({ holder, ssh }) => ssh === key && holder === body.custodian);
}

/** Whether the receipt says of its invitation what was recorded when that was handed out. */
function matchesSentInvitation(
  { events }: Pick<CeremonyContext, 'events'>,
  { invitation, give, step, nonce }: CustodianReceiptBody,
): boolean {
  return listSentCeremonyInvitations(events).some(
    (one) => one.digest === invitation && one.give === give && one.step === step && one.nonce === nonce,
  );
}

function findFirstMismatch(
  run: Pick<CeremonyContext, 'events' | 'cluster'>,
  { task, round, ...invitation }: CeremonyInvitation,
  body: CustodianReceiptBody,
): string | undefined {
  if (body.ceremony !== invitation.ceremony) return 'ceremony';
  if (body.script !== hashCeremonyScriptInInvitation(invitation)) return 'script';
  // A resumed ceremony may ask for the same in a later step: then the nonce is the same.
  if (body.give !== task.give) return 'step';
  if (body.nonce !== task.nonce) return body.step === invitation.step.id ? 'nonce' : 'step';
  if (body.round !== round) return 'round of shares';
  if (!matchesSentInvitation(run, body)) return 'invitation';
  // Of a namespace the leader takes the shares, whichever it is.
  const names = new Set([...run.cluster.peers.map(({ name }) => name), run.cluster.namespace]);
  return body.said.every(({ peer, answer }) => answer === 'elsewhere' || names.has(peer)) ? undefined : 'cluster';
}
