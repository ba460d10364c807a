import { randomBytes } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { readTextFile, writeNewFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { readPath } from '../api/node-vault-commands.ts';
import type { AuditEntry } from '../audit/entry.ts';
import type { PeerSession } from '../cluster/peer.ts';
import { parseTokenLookup } from '../responses/parse.ts';
import { rethrowUnexpected } from '../../core/errors.ts';
import { CLOCK_TOLERANCE_MS, fetchAuditHashes, type AuditHashes, AUDIT_HMAC_PATTERN } from '../audit/hmacs.ts';

/** Subfolder of the records folder. */
const FOLDER = 'setups';
/** Upper bound for a setup's duration. Later changes with the same token are not attributed to the setup. */
const MAX_SETUP_DURATION_MS = 15 * 60_000;
const MAX_SETUP_FILE_BYTES = 1 << 20;
/** A larger setup writes several files, so that each stays below the size limit with paths of up to 1,000 bytes. */
const MAX_PATHS_PER_FILE = 1000;

const text = v.pipe(v.string(), v.minLength(1));
const hash = v.pipe(v.string(), v.regex(AUDIT_HMAC_PATTERN));

const setupAnnouncementSchema = v.strictObject({
  version: v.literal(1),
  /** Such as `quorate db setup`. */
  command: text,
  time: v.pipe(v.string(), v.isoTimestamp()),
  /** The API paths that the setup is about to write or delete. */
  paths: v.array(text),
  /** The HMAC of the token's accessor, by audit device. */
  login: v.record(text, hash),
});
type SetupAnnouncement = v.InferOutput<typeof setupAnnouncementSchema>;

/**
 * The paths that a setup may write: roles, mounts, secrets engines, and quorate's policies, quotas and audited header.
 * Users, plugins and audit devices are excluded.
 */
const SETUP_WRITABLE_PATH =
  /^(?:sys\/(?:policies\/acl\/quorate-|(?:auth|mounts)\/|quotas\/rate-limit\/quorate-|config\/auditing\/request-headers\/idempotency-key$)|auth\/.+\/(?:role|roles|certs|config)(?:\/|$)|(?!sys\/|auth\/|identity\/))/;

/**
 * Records in the records folder which paths a setup is about to change, and with which token. As in audit logs, the
 * token is identified by an HMAC whose key only the server has. An attacker who can write the file therefore cannot use
 * it to hide a change without also reading the logs or requesting such HMACs.
 * @returns the reason if nothing was written.
 * @throws QuorateError as files do.
 */
export async function writeExpectedConfigChanges(
  records: string,
  session: PeerSession,
  { command, paths }: Pick<SetupAnnouncement, 'command' | 'paths'>,
): Promise<AuditHashes['missing']> {
  const { hashes, missing } = await fetchAccessorHashes(session);
  if (Object.keys(hashes).length === 0) return missing ?? 'no answer';
  const time = new Date().toISOString();
  const folder = join(records, FOLDER);
  await ensurePrivateFolder(folder);
  for (let start = 0; start < paths.length; start += MAX_PATHS_PER_FILE) {
    const name = `${time.slice(0, 19).replaceAll(':', '')}Z-${randomBytes(4).toString('hex')}.json`;
    const part = paths.slice(start, start + MAX_PATHS_PER_FILE);
    const announcement: SetupAnnouncement = { version: 1, command, time, paths: part, login: hashes };
    await writeNewFile(join(folder, name), `${JSON.stringify(announcement, undefined, 2)}\n`);
  }
  return undefined;
}

async function fetchAccessorHashes(session: PeerSession): Promise<AuditHashes> {
  try {
    const { accessor } = parseTokenLookup(session.peer.name, await session.read(readPath('tokenLookupSelf')));
    // A batch token has no accessor.
    if (accessor === '') return { hashes: {}, missing: 'no login' };
    return await fetchAuditHashes(session, accessor);
  } catch (error) {
    rethrowUnexpected(error);
    return { hashes: {}, missing: error.code === 'denied' ? 'denied' : 'no answer' };
  }
}

interface Setup extends SetupAnnouncement {
  /** The request IDs attributed to this setup, by path. */
  readonly made: Map<string, Set<string>>;
}

/** Matches audit entries to the setups recorded by `writeExpectedConfigChanges`. */
export class ExpectedConfigChangeMatcher {
  readonly #folder: string;
  /** Names of the files already read. Files never change once written. */
  readonly #readFiles = new Set<string>();
  readonly #byAccessorHash = new Map<string, Setup[]>();

  /** @param records the records folder, which need not exist yet. */
  constructor(records: string) {
    this.#folder = join(records, FOLDER);
  }

  /** Reads the files added since the last call. Unreadable files are skipped, and so suppress no alert. */
  async refresh(): Promise<void> {
    const names = await readdir(this.#folder).catch(() => []);
    for (const name of names.filter((one) => one.endsWith('.json') && !this.#readFiles.has(one))) {
      const content = await readTextFile(join(this.#folder, name), MAX_SETUP_FILE_BYTES).catch(() => '');
      const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), setupAnnouncementSchema), content);
      // The file may be partly copied, so try it again next time.
      if (!parsed.success) continue;
      this.#readFiles.add(name);
      const setup: Setup = { ...parsed.output, made: new Map() };
      for (const accessorHash of new Set(Object.values(setup.login))) {
        this.#byAccessorHash.set(accessorHash, [...(this.#byAccessorHash.get(accessorHash) ?? []), setup]);
      }
    }
  }

  /**
   * Returns the setup command that made this change, matched by token, path and time. Each planned write matches one
   * request only, so a further write with a stolen token does not match.
   */
  commandOf({ auth, request: { id = '', path }, time }: AuditEntry): string | undefined {
    if (!SETUP_WRITABLE_PATH.test(path)) return undefined;
    const at = Date.parse(time);
    return this.#byAccessorHash.get(auth?.accessor ?? '')?.find((setup) => {
      const from = Date.parse(setup.time);
      const planned = setup.paths.filter((one) => one === path).length;
      if (planned === 0 || at < from - CLOCK_TOLERANCE_MS || at > from + MAX_SETUP_DURATION_MS) return false;
      const requestIds = setup.made.get(path) ?? new Set();
      if (requestIds.size < planned) setup.made.set(path, requestIds.add(id));
      return requestIds.has(id);
    })?.command;
  }
}
