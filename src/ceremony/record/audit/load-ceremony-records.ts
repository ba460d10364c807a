import type { Dirent, Stats } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isQuorateError } from '../../../core/errors.ts';
import { type AuditEntry, isRefusedRequest } from '../../../vault/audit/entry.ts';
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

/** A peer makes this request itself, without a token, so no record has it. */
const PEER_JOIN = 'sys/storage/raft/bootstrap/answer';
const SHARE_BACKUP = /^sys\/(?:rotate\/(?:root|recovery)\/backup|rekey\/(?:recovery-key-)?backup)$/;
const JOINING_KINDS = new Set(['init', 'unseal', 'recover', 'restore-snapshot']);

/**
 * The ceremonies whose records are in a folder, also those that are under way. Records are read, and not verified: who
 * wants proof that people stand behind one verifies its signatures.
 */
export class RecordedCeremonies {
  readonly #folder: string;
  /** By the name of their folder, with what the file was like when it was read. */
  readonly #read = new Map<string, { readonly state: string; readonly ceremony: RecordedCeremony | undefined }>();
  readonly #owners = new Map<string, RecordedCeremony>();
  /** The first that this user may not read. */
  denied: string | undefined;

  /** @param folder of records, as `quorate ceremony records` lists them. It need not be there yet. */
  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Reads what was added since the last time, and nothing else. */
  async refresh(): Promise<void> {
    const entries = await readdir(this.#folder, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    });
    for (const { name } of entries.filter((entry) => entry.isDirectory() && !entry.name.startsWith('.'))) {
      const file = join(this.#folder, name, RECORD_FILE);
      const found = await stat(file).catch((error: unknown): Stats | undefined => {
        if ((error as NodeJS.ErrnoException).code === 'EACCES') this.denied ??= file;
        return undefined;
      });
      if (found === undefined) continue;
      const state = `${found.ino} ${found.size} ${found.mtimeMs}`;
      if (this.#read.get(name)?.state === state) continue;
      const ceremony = await read(file);
      this.#read.set(name, { state, ceremony });
      for (const text of [...(ceremony?.texts.values() ?? [])].flat()) {
        if (ceremony !== undefined) this.#owners.set(text, ceremony);
      }
    }
  }

  all(): readonly RecordedCeremony[] {
    return [...this.#read.values()].flatMap(({ ceremony }) => (ceremony === undefined ? [] : [ceremony]));
  }

  /** Whether an operation is of one of them, such as an unseal. */
  hasNonce(nonce: string): boolean {
    return this.all().some(({ nonces }) => nonces.has(nonce));
  }

  /** When one of them last gave a share to this sealed peer, in milliseconds since 1970; 0 for never. */
  lastUnseal(peer: string): number {
    const times = this.all().flatMap(({ unseals }) => unseals.flatMap((one) => (one.peer === peer ? [one.at] : [])));
    return times.reduce((last, at) => Math.max(last, at), 0);
  }

  /**
   * The id of the ceremony that a call in an audit log belongs to: by its nonce or its root token, or for calls that have
   * neither (a seal, the end of an operation) by path and time. A call is in the log before it is in the record: ask
   * again, after `refresh`, some seconds later before you conclude that it is nobody's.
   */
  ceremonyOf(entry: AuditEntry): string | undefined {
    const deleter = this.#backupDeleterOf(entry);
    if (deleter !== undefined) return deleter;
    const call = parseAuditedRequest(entry);
    if (call === undefined) return this.#readerOf(entry);
    if (call.path === PEER_JOIN) {
      return this.all().find(({ kind, from, to }) => JOINING_KINDS.has(kind) && isWithinTimeWindow(call, from, to))?.id;
    }
    const named = [...call.nonces, ...call.accessors]
      .map((text) => this.#owners.get(text))
      .find((one) => one !== undefined);
    if (named !== undefined) return call.opaque && isRequestAfterCeremonyEnd(named, call) ? undefined : named.id;
    if (call.nonces.length > 0) return undefined;
    return this.all().find((one) => one.calls.some((recorded) => matchesRecordedCall(recorded, call, one.to)))?.id;
  }

  /** A rotation deletes the server's copy of the new shares, and reads it back. A read that succeeds is not explained. */
  #backupDeleterOf(entry: AuditEntry): string | undefined {
    const { request, time } = entry;
    if (!SHARE_BACKUP.test(request.path) || (request.operation !== 'delete' && !isRefusedRequest(entry)))
      return undefined;
    const at = Date.parse(time);
    return this.all().find((one) => one.backupDeletions.some((done) => isWithinTimeWindow({ at }, done.after, done.at)))
      ?.id;
  }

  /** Whose root token reads, or who takes a snapshot before a rotation. */
  #readerOf({ auth, request, time }: AuditEntry): string | undefined {
    const owner = this.#owners.get(auth?.accessor ?? '');
    if (owner !== undefined || request.path !== 'sys/storage/raft/snapshot') return owner?.id;
    const at = Date.parse(time);
    return this.all().find((one) => one.snapshots.some((taken) => isWithinTimeWindow({ at }, taken.after, taken.at)))
      ?.id;
  }
}

function matchesRecordedCall(recorded: RecordedRequest, call: AuditedRequest, to: number): boolean {
  const { nonce, accessor, ...rest } = recorded;
  if (nonce === undefined) return accessor === undefined && matchesAuditedRequest(recorded, call);
  // What was started is cancelled by a call that does not name it (OpenBao 2.7).
  const request = recorded.request.replace('PUT ', 'DELETE ');
  return call.operation === 'delete' && matchesAuditedRequest({ ...rest, request, at: to }, call);
}

async function read(file: string): Promise<RecordedCeremony | undefined> {
  try {
    const { lines } = await readRecord(file);
    return lines.length === 0 ? undefined : summariseRecordForAudit(lines);
  } catch (error) {
    if (isQuorateError(error, 'file-missing') || isQuorateError(error, 'file-invalid')) return undefined;
    throw error;
  }
}
