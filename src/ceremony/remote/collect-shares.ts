import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import type { CeremonyInvitationProgress, RemoteCustodians } from './remote-custodians-interface.ts';
import {
  verifyCustodianReceipt,
  isReceiptForEarlierInvitation,
  type AuthorisedReceiptSigner,
} from './verify-custodian-receipt.ts';
import {
  type CeremonyInvitation,
  hasInvitationExpired,
  INVITATION_LIFETIME_MS,
} from '../../ceremony-protocol/messages/invitation.ts';
import { createCeremonyInvitation, recordTokensIssuedAfterInvitation } from './create-invitation.ts';
import {
  saveReceiptReceivedAfterStep,
  saveCustodianReceipt,
  loadCustodianReceiptsFromRecord,
} from './custodian-receipt-store.ts';
import {
  formatPeerResponsesToSubmittedShare,
  wasSharePossiblyAccepted,
  parseCustodianReceipt,
  type CustodianReceiptBody,
  hashEncodedCustodianReceipt,
} from '../../ceremony-protocol/messages/custodian-receipt.ts';
import type { CustodianTask } from '../../ceremony-protocol/messages/custodian-task.ts';
import {
  isRequestToJoinShareQueue,
  ShareSubmissionQueue,
} from '../../ceremony-protocol/messages/share-submission-queue.ts';
import type { Custodian } from '../../ceremony-protocol/scripts/common-fields.ts';
import { loadScriptCustodians } from './custodian-token-encryption-keys.ts';

const POLL_INTERVAL_MS = 1000;
/** The delay before a receipt is reported missing. A receipt arrives later than its share. */
const MISSING_RECEIPT_NOTICE_MS = 5000;
const PROGRESS_RESET_WAIT_MS = 10_000;
/** The wait for receipts after the servers report completion. By then, receipts only document the result. */
const LOST_RECEIPT_TIMEOUT_MS = 900_000;
/** The extra wait for the receipt with the result, which a surplus custodian's receipt can overtake. */
const CLEAR_RECEIPT_WAIT_MS = 5000;
const MAX_REPORTED_REFUSALS = 20;

/**
 * The servers' progress, which is authoritative. Receipts add who submitted, and responses that only one custodian saw.
 */
export interface ShareCollectionStatus {
  /** The number of shares counted, including those of a completed set. */
  readonly counted: number;
  readonly needed: number;
  /** True if no further share is needed: the operation has completed or no longer exists. */
  readonly over: boolean;
  /** True if the server rejected the set and reset its progress, for cases in which `counted` does not show that. */
  readonly fell?: boolean;
  /** True if a receipt exists for a share that never arrived and must not be submitted again. */
  readonly lost?: boolean;
  readonly peers: readonly { readonly name: string; readonly status: string }[];
}

interface RemoteCollectionOptions {
  readonly task: CustodianTask;
  readonly set: ShareSet;
  /** The custodians whose receipts are accepted. Defaults to the roster's holders. */
  readonly signers?: readonly AuthorisedReceiptSigner[];
  /** The generation of the shares, for a proof of decryption. */
  readonly generation?: number | undefined;
  look(held: readonly CustodianReceiptBody[]): Promise<ShareCollectionStatus>;
  /** An extra check of a verified receipt before it is saved. Throws to reject the receipt. */
  readonly admit?: (receipt: CustodianReceiptBody, sshFingerprint: string | undefined) => Promise<void>;
}

interface RemoteCollectionResult {
  /**
   * `fell`: the server rejected the set and reset its progress. `lost`: a share never arrived. `nobody`: the
   * administrator stopped waiting for receipts.
   */
  readonly kind: 'over' | 'fell' | 'lost' | 'nobody';
  readonly receipts: readonly CustodianReceiptBody[];
}

/**
 * Collects shares from remote custodians, for every kind of ceremony. Sends an invitation, polls the servers, and
 * accepts signed receipts until the operation is over and all receipts have arrived, or the administrator stops
 * waiting. An invalid receipt is reported and recorded, and has no other effect.
 * @throws QuorateError `roster-invalid` if no custodian has an SSH key; any error of `look`.
 */
export async function collectRemoteShares(
  run: CeremonyContext,
  remote: RemoteCustodians,
  options: RemoteCollectionOptions,
): Promise<RemoteCollectionResult> {
  const signers = options.signers ?? listReceiptSigners(options.set, await loadScriptCustodians(run));
  for (let held: CustodianReceiptBody[] | undefined; ;) {
    const invitation = await createCeremonyInvitation(run, remote, options, signers);
    held ??= await loadEarlierReceipts(run, invitation);
    const holders = signers.map(({ holder }) => holder);
    const receipts: ReceiptCollection = { held, refused: [], turns: new ShareSubmissionQueue(invitation, holders) };
    await remote.invite(invitation, describeProgress('collecting', receipts));
    try {
      const result = await collectReceipts(run, remote, invitation, { ...options, signers }, receipts);
      if (result !== 'expiring') return result;
    } finally {
      await remote.report(describeProgress('working', receipts));
    }
  }
}

/** The receipts of one invitation so far. */
interface ReceiptCollection {
  readonly held: CustodianReceiptBody[];
  readonly refused: CeremonyInvitationProgress['refused'];
  readonly turns: ShareSubmissionQueue;
}

function describeProgress(
  state: CeremonyInvitationProgress['state'],
  { held, refused, turns }: ReceiptCollection,
): CeremonyInvitationProgress {
  const received = held.map(({ custodian }) => custodian);
  return { state, received, turns: turns.granted, refused: refused.slice(-MAX_REPORTED_REFUSALS) };
}

async function collectReceipts(
  run: CeremonyContext,
  remote: RemoteCustodians,
  invitation: CeremonyInvitation,
  options: RemoteCollectionOptions & { readonly signers: readonly AuthorisedReceiptSigner[] },
  receipts: ReceiptCollection,
): Promise<RemoteCollectionResult | 'expiring'> {
  const { held, turns } = receipts;
  let [maxCounted, reportedCount, lastProgressAt, overAt] = [0, 0, Date.now(), 0];
  let resetAt: number | undefined;
  for (;;) {
    run.signal.throwIfAborted();
    const { counted, needed, over, peers, fell = false, lost = false } = await options.look(held);
    if (lost) return { kind: 'lost', receipts: held };
    if (counted > maxCounted) lastProgressAt = Date.now();
    const hasWrongShares = held.some(reportsWrongShares);
    if (hasWrongShares || fell || (!over && counted < maxCounted)) resetAt ??= Date.now();
    const submitted = held.filter(wasSharePossiblyAccepted).length;
    // Wait for the receipt that reports the rejection, and for those of the other shares in the rejected set.
    const isRejectionReported = hasWrongShares && submitted >= needed;
    if (isRejectionReported || Date.now() - (resetAt ?? Infinity) > PROGRESS_RESET_WAIT_MS)
      return { kind: 'fell', receipts: held };
    maxCounted = Math.max(maxCounted, counted);
    const missing = counted - submitted;
    if (over && overAt === 0) overAt = Date.now();
    const isOvertaken = over && mayBeOvertaken(options.signers, held, counted);
    if (over && missing <= 0 && !(isOvertaken && Date.now() - overAt < CLEAR_RECEIPT_WAIT_MS)) {
      await recordTokensIssuedAfterInvitation(run, invitation);
      return { kind: 'over', receipts: held };
    }
    if (
      missing > 0 &&
      resetAt === undefined &&
      counted !== reportedCount &&
      Date.now() - lastProgressAt > MISSING_RECEIPT_NOTICE_MS
    ) {
      reportedCount = counted;
      reportMissingReceipts(run, { counted, needed, missing, peers, over });
    }
    if (!over && hasInvitationExpired(invitation, Date.now() + INVITATION_LIFETIME_MS / 2)) return 'expiring';
    const answered = held.map(({ custodian }) => custodian);
    if (!over && turns.grant(answered, needed - submitted))
      await remote.report(describeProgress('collecting', receipts));
    const text = over && Date.now() - overAt > LOST_RECEIPT_TIMEOUT_MS ? null : await remote.next(POLL_INTERVAL_MS);
    if (text === undefined) continue;
    if (text === null) {
      if (!over) return { kind: 'nobody', receipts: held };
      return missing > 0 ? await recordMissingReceipts(run, held, missing) : { kind: 'over', receipts: held };
    }
    if (isRequestToJoinShareQueue(text)) {
      turns.request(text);
      continue;
    }
    await processReceipt(run, remote, invitation, options, receipts, text);
    await remote.report(describeProgress('collecting', receipts));
  }
}

/** Reports whether an unclear receipt may have been counted in place of a clear one that is still in transit. */
function mayBeOvertaken(
  signers: readonly AuthorisedReceiptSigner[],
  received: readonly CustodianReceiptBody[],
  counted: number,
): boolean {
  const clear = received.filter(({ said }) => said.some(({ answer }) => answer !== 'unclear' && answer !== 'refused'));
  return clear.length < counted && received.length < signers.length;
}

/** Loads the receipts from before an interruption that still count. Proofs not yet accepted are requested again. */
async function loadEarlierReceipts(
  run: CeremonyContext,
  { task: { give, nonce }, round }: CeremonyInvitation,
): Promise<CustodianReceiptBody[]> {
  if (give === 'proof') return [];
  const savedReceipts = await loadCustodianReceiptsFromRecord(run);
  return savedReceipts.filter((one) => one.give === give && one.nonce === nonce && one.round === round);
}

function reportsWrongShares({ said }: CustodianReceiptBody): boolean {
  return said.some(({ answer }) => answer === 'wrong set');
}

/** Lists the holders of the shares, with the SSH key and share fingerprint that their receipts must match. */
function listReceiptSigners(
  { roster, name }: ShareSet,
  custodians: readonly Custodian[],
): readonly AuthorisedReceiptSigner[] {
  if (roster === undefined) {
    throw new QuorateError(
      'roster-invalid',
      `cannot verify custodians' signed receipts for ${name}: there is no custodian roster`,
      {
        hint: "Set roster in quorate.yaml to a roster that lists the custodians' SSH keys.",
      },
    );
  }
  return roster.shares.map(({ holder, ssh, x, fingerprint }) => ({
    holder,
    ssh,
    newSsh: custodians.find((one) => one.name === holder)?.ssh?.fingerprint,
    share: { x, fingerprint: `sha256:${fingerprint.sha256}` },
  }));
}

async function processReceipt(
  run: CeremonyContext,
  remote: RemoteCustodians,
  invitation: CeremonyInvitation,
  { signers, admit }: RemoteCollectionOptions & { readonly signers: readonly AuthorisedReceiptSigner[] },
  { held, refused }: ReceiptCollection,
  text: string,
): Promise<void> {
  let who: string | undefined;
  try {
    const receipt = parseCustodianReceipt(text);
    who = receipt.body.custodian;
    const key = await remote.signer(receipt);
    const allSigners = [...signers, ...(run.roster?.shares ?? [])];
    if (isReceiptForEarlierInvitation(run, invitation, allSigners, receipt, key)) {
      await saveReceiptReceivedAfterStep(run, receipt, key ?? '');
      run.people.say(
        `  receipt of ${who}, for an earlier invitation: saved with the record, but it no longer counts toward this step`,
      );
      return;
    }
    verifyCustodianReceipt(run, invitation, signers, held, receipt, key);
    await admit?.(receipt.body, key);
    await saveCustodianReceipt(run, receipt, key ?? '');
    held.push(receipt.body);
    run.people.say(`  receipt of ${who}: ${formatPeerResponsesToSubmittedShare(receipt.body).join('; ')}`);
  } catch (error) {
    rethrowUnexpected(error);
    refused.push({ digest: hashEncodedCustodianReceipt(text), code: error.code });
    await run.record({ event: 'share.refused', who, reason: error.code });
    run.people.say(`  refused: ${error.message}`);
    if (error.hint !== undefined) run.people.say(`  ${error.hint}`);
  }
}

function reportMissingReceipts(
  run: CeremonyContext,
  { counted, needed, peers, missing, over }: ShareCollectionStatus & { readonly missing: number },
): void {
  const peerSummary = peers.map(({ name, status }) => `${name} ${status}`).join(', ');
  const subject = missing === 1 ? "one custodian's receipt is" : `${missing} custodians' receipts are`;
  run.people.say(
    over
      ? `  ${peerSummary}: all required shares were submitted; ${subject} missing.`
      : `  ${peerSummary}: ${counted} of ${needed} shares submitted; ${subject} missing.`,
  );
  run.people.say('  Ask the custodian to rerun quorate ceremony join to get their signed receipt again.');
  if (over) run.people.say('  Type "lost" to continue without those signed receipts.');
}

async function recordMissingReceipts(
  run: CeremonyContext,
  received: readonly CustodianReceiptBody[],
  missing: number,
): Promise<RemoteCollectionResult> {
  await run.record({
    event: 'exception',
    expected: "a custodian's signed receipt for each share that the servers accepted",
    happened: `${missing} did not arrive`,
    decision: 'continued the ceremony, based on the state reported by the servers',
    by: 'administrator',
  });
  return { kind: 'over', receipts: received };
}
