import { existsSync } from 'node:fs';
import { deflateRawSync } from 'node:zlib';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { replaceFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { parseRecordSignatureMessage } from '../../ceremony-protocol/messages/record-signature-message.ts';
import { loadRoster } from '../../ceremony-protocol/roster/roster.ts';
import { ROSTER_FILE, RECORD_FILE, SIGNATURES_FOLDER } from '../../record/folder.ts';
import { listParticipants, toSignatureFileBaseName } from '../../record/participants.ts';
import { readRecord, readValidRecord } from '../../record/read.ts';
import { RECORD_SSH_SIGNATURE_NAMESPACE } from '../../record/signatures.ts';
import { loadCustodianReceiptsFromRecord } from './custodian-receipt-store.ts';
import type { CeremonyResult } from './invitation-publisher.ts';

const POLL_INTERVAL_MS = 250;
/** Enough to touch a hardware key. A later signature stays on the custodian's machine. */
const SIGNATURE_WAIT_MS = 15_000;
/** A larger record would not fit into a message, or into one entry of the mailbox. */
const MAX_SENT_RECORD_BYTES = 400 << 10;
/** Leaves room in the status message for base64 and the largest roster. */
const MAX_DEFLATED_RECORD_BYTES = 100 << 10;

/** Loads the roster and the record that a completed ceremony sends to its custodians. */
export async function loadCeremonyResult(folder: string): Promise<CeremonyResult> {
  const rosterFile = join(folder, ROSTER_FILE);
  const { bytes } = await readRecord(join(folder, RECORD_FILE));
  return omitUndefined({
    roster: existsSync(rosterFile) ? await loadRoster(rosterFile) : undefined,
    record:
      bytes.length > MAX_SENT_RECORD_BYTES || deflateRawSync(bytes).length > MAX_DEFLATED_RECORD_BYTES
        ? undefined
        : new TextDecoder().decode(bytes),
  });
}

interface SignatureChannel {
  /** Returns the next message that has arrived, if any. */
  next(): Promise<string | undefined>;
  findSigningKey(namespace: string, bytes: Uint8Array, signature: Uint8Array): Promise<string | undefined>;
}

/**
 * Saves the record's signatures of the custodians whose `join` is still running.
 * @returns the names of those whose signature did not arrive in time.
 */
export async function collectRecordSignatures(folder: string, channel: SignatureChannel): Promise<readonly string[]> {
  const { lines, bytes } = await readValidRecord(join(folder, RECORD_FILE));
  const receipts = await loadCustodianReceiptsFromRecord({ events: lines, folder });
  const awaited = new Map(
    listParticipants(lines)
      .filter(({ name }) => receipts.some(({ custodian, signsRecord }) => custodian === name && signsRecord === true))
      .map((person) => [person.name, person.ssh]),
  );
  const deadline = Date.now() + SIGNATURE_WAIT_MS;
  while (awaited.size > 0 && Date.now() < deadline) {
    const line = await channel.next();
    if (line === undefined) await sleep(POLL_INTERVAL_MS);
    const message = parseRecordSignatureMessage(line ?? '');
    if (message === undefined) continue;
    const signature = Buffer.from(message.signature);
    const key = await channel.findSigningKey(RECORD_SSH_SIGNATURE_NAMESPACE, bytes, signature);
    if (key === undefined || awaited.get(message.custodian)?.includes(key) !== true) continue;
    await ensurePrivateFolder(join(folder, SIGNATURES_FOLDER));
    await replaceFile(join(folder, SIGNATURES_FOLDER, `${toSignatureFileBaseName(message.custodian)}.sig`), signature);
    awaited.delete(message.custodian);
  }
  return [...awaited.keys()];
}
