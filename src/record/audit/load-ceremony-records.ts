import type { Dirent, Stats } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { type AuditEntry, isRefusedRequest } from '../../vault/audit/entry.ts';
import { RECORD_FILE } from '../folder.ts';
import { readRecord } from '../read.ts';
import { type AuditedRequest, parseAuditedRequest } from './requests-in-audit-log.ts';
import {
  matchesAuditedRequest,
  isRequestAfterCeremonyEnd,
  isWithinTimeWindow,
  type RecordedRequest,
  type RecordedCeremony,
  summariseRecordForAudit,
} from './requests-in-ceremony-record.ts';

/** A peer makes this request itself, without a token, so it appears in no record. */
const PEER_JOIN = 'sys/storage/raft/bootstrap/answer';
const SHARE_BACKUP = /^sys\/(?:rotate\/(?:root|recovery)\/backup|rekey\/(?:recovery-key-)?backup)$/;
const JOINING_KINDS = new Set(['init', 'unseal', 'recover', 'restore-snapshot']);

/**
 * Index of the ceremonies recorded in a folder, including those in progress. Records are read but not verified: proof
 * that the participants approved one requires verifying its signatures.
 */
export class RecordedCeremonies {
  readonly #folder: string;
  /** Parsed records by folder name, with the file's inode, size and modification time when it was read. */
  readonly #cache = new Map<string, { readonly state: string; readonly ceremony: RecordedCeremony | undefined }>();
  readonly #owners = new Map<string, RecordedCeremony>();
  /** The first record file that this user is not permitted to read. */
  denied: string | undefined;

  /** @param folder the records folder, as listed by `quorate ceremony records`. It need not exist yet. */
  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Reads only the records that are new or have changed since the last call. */
  async refresh(): Promise<void> {
    const entries = await readdir(this.#folder, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    });
    for (const { name } of entries.filter((entry) => entry.isDirectory() && !entry.name.startsWith('.'))) {
      const file = join(this.#folder, name, RECORD_FILE);
      const stats = await stat(file).catch((error: unknown): Stats | undefined => {
        if ((error as NodeJS.ErrnoException).code === 'EACCES') this.denied ??= file;
        return undefined;
      });
      if (stats === undefined) continue;
      const state = `${stats.ino} ${stats.size} ${stats.mtimeMs}`;
      if (this.#cache.get(name)?.state === state) continue;
      const ceremony = await readRecordSummary(file);
      this.#cache.set(name, { state, ceremony });
      for (const text of [...(ceremony?.texts.values() ?? [])].flat()) {
        if (ceremony !== undefined) this.#owners.set(text, ceremony);
      }
    }
  }

  all(): readonly RecordedCeremony[] {
    return [...this.#cache.values()].flatMap(({ ceremony }) => (ceremony === undefined ? [] : [ceremony]));
  }

  /** Reports whether a nonce, such as an unseal's, belongs to a recorded ceremony. */
  hasNonce(nonce: string): boolean {
    return this.all().some(({ nonces }) => nonces.has(nonce));
  }

  /** Returns when a ceremony last submitted an unseal share to this peer, in Unix milliseconds; 0 if never. */
  lastUnseal(peer: string): number {
    const times = this.all().flatMap(({ unseals }) => unseals.flatMap((one) => (one.peer === peer ? [one.at] : [])));
    return times.reduce((last, at) => Math.max(last, at), 0);
  }

  /**
   * Returns the id of the ceremony that an audit log entry belongs to. Matches by nonce or root token, or by path and
   * time for requests with neither (a seal, a cancellation). A request is logged before it is recorded, so call
   * `refresh` and retry some seconds later before concluding that it belongs to no ceremony.
   */
  ceremonyOf(entry: AuditEntry): string | undefined {
    const deleter = this.#findBackupDeleter(entry);
    if (deleter !== undefined) return deleter;
    const call = parseAuditedRequest(entry);
    if (call === undefined) return this.#findReader(entry);
    if (call.path === PEER_JOIN) {
      return this.all().find(({ kind, from, to }) => JOINING_KINDS.has(kind) && isWithinTimeWindow(call, from, to))?.id;
    }
    const owner = [...call.nonces, ...call.accessors]
      .map((text) => this.#owners.get(text))
      .find((one) => one !== undefined);
    if (owner !== undefined) return call.opaque && isRequestAfterCeremonyEnd(owner, call) ? undefined : owner.id;
    if (call.nonces.length > 0) return undefined;
    return this.all().find((one) => one.calls.some((recorded) => matchesRecordedCall(recorded, call, one.to)))?.id;
  }

  /**
   * Returns the rotation that deleted the server's backup of the new shares and read it back. A successful read is
   * never attributed to a ceremony.
   */
  #findBackupDeleter(entry: AuditEntry): string | undefined {
    const { request, time } = entry;
    if (!SHARE_BACKUP.test(request.path) || (request.operation !== 'delete' && !isRefusedRequest(entry)))
      return undefined;
    const at = Date.parse(time);
    return this.all().find((one) =>
      one.backupDeletions.some((deletion) => isWithinTimeWindow({ at }, deletion.after, deletion.at)),
    )?.id;
  }

  /** Returns the ceremony whose root token made this read, or that took this snapshot before a rotation. */
  #findReader({ auth, request, time }: AuditEntry): string | undefined {
    const owner = this.#owners.get(auth?.accessor ?? '');
    if (owner !== undefined || request.path !== 'sys/storage/raft/snapshot') return owner?.id;
    const at = Date.parse(time);
    return this.all().find((one) =>
      one.snapshots.some((snapshot) => isWithinTimeWindow({ at }, snapshot.after, snapshot.at)),
    )?.id;
  }
}

function matchesRecordedCall(recorded: RecordedRequest, call: AuditedRequest, to: number): boolean {
  const { nonce, accessor, ...rest } = recorded;
  if (nonce === undefined) return accessor === undefined && matchesAuditedRequest(recorded, call);
  // The request that cancels an operation does not include its nonce (OpenBao 2.7).
  const request = recorded.request.replace('PUT ', 'DELETE ');
  return call.operation === 'delete' && matchesAuditedRequest({ ...rest, request, at: to }, call);
}

async function readRecordSummary(file: string): Promise<RecordedCeremony | undefined> {
  try {
    const { lines } = await readRecord(file);
    return lines.length === 0 ? undefined : summariseRecordForAudit(lines);
  } catch (error) {
    if (isQuorateError(error, 'file-missing') || isQuorateError(error, 'file-invalid')) return undefined;
    throw error;
  }
}
