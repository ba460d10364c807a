import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { ignoreMissingFile, readFileWithLimit, readTextFile, replaceFile, syncFolder } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { parseJsonOrUndefined } from '../../ceremony-protocol/messages/single-line-message-encoding.ts';
import { getLastShareVerificationTime } from '../../ceremony-protocol/roster/roster.ts';
import {
  CLUSTER_NAME_PATTERN,
  type Roster,
  type RosterEntry,
  rosterSchema,
} from '../../ceremony-protocol/roster/schema.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';

/*
 * shares/CLUSTER/generation-N-ID.pgp   the OpenPGP message, as it was issued
 * shares/CLUSTER/generation-N-ID.json  its description
 * shares/CLUSTER/in-effect.json        the roster of the last completed ceremony
 *
 * ID is the start of the message's SHA-256, so that two shares of one generation never have the same name.
 */

const ID_LENGTH = 12;
const DESCRIPTION_NAME = /^generation-\d+-([0-9a-f]+)\.json$/;
const ROSTER_FILE = 'in-effect.json';

type ShareFingerprint = RosterEntry['fingerprint'];

export interface StoredCustodianShare {
  /** `prod-eu`, or `prod-eu/team/a` for a namespace. */
  readonly cluster: string;
  readonly generation: number;
  readonly holder: string;
  readonly ceremony?: string | undefined;
  readonly x: string;
  readonly fingerprint: ShareFingerprint;
  /** The absolute path of the OpenPGP message. */
  readonly file: string;
}

const descriptionSchema = v.object({
  cluster: v.pipe(v.string(), v.regex(CLUSTER_NAME_PATTERN)),
  generation: v.pipe(v.number(), v.integer(), v.minValue(1)),
  holder: v.string(),
  ceremony: v.optional(v.string()),
  x: v.string(),
  /** Every proof has a new salt, and the roster keeps only one of them. */
  fingerprints: v.array(v.object({ salt: v.string(), sha256: v.string() })),
  storedAt: v.pipe(v.string(), v.isoTimestamp()),
  /** Set once a roster has listed the share: a time by which the share had taken effect. */
  inEffectAt: v.optional(v.pipe(v.string(), v.isoTimestamp())),
});

export type ShareStoreEntry = v.InferOutput<typeof descriptionSchema> & { readonly id: string; readonly file: string };

const lastRosterSchema = v.object({ markedAt: v.pipe(v.string(), v.isoTimestamp()), roster: rosterSchema });

export type RosterFromLastJoinedCeremony = v.InferOutput<typeof lastRosterSchema>;

/**
 * Stores an encrypted share, syncs it and reads it back. Saving it again only adds its fingerprint, if that is new.
 * Never replaces another share.
 * @throws QuorateError `file-invalid`.
 */
export async function saveCustodianShare(
  home: string,
  share: Omit<StoredCustodianShare, 'file'>,
  message: Uint8Array,
): Promise<StoredCustodianShare> {
  const { fingerprint, ...details } = share;
  const folder = clusterFolder(home, share.cluster);
  await ensurePrivateFolder(folder);
  const id = createHash('sha256').update(message).digest('hex').slice(0, ID_LENGTH);
  const file = join(folder, `generation-${share.generation}-${id}.pgp`);
  const isStored = async (): Promise<boolean> =>
    Buffer.from(message).equals((await ignoreMissingFile(readFileWithLimit(file))) ?? new Uint8Array());
  // A file with this name but different content can only be a corrupt copy of this message.
  if (!(await isStored())) await replaceFile(file, message);
  if (!(await isStored())) {
    throw new QuorateError('file-invalid', `${file} differs from what was just written to it`, {
      hint: 'Check the disk, or set QUORATE_CUSTODIAN_HOME to a folder on another one.',
    });
  }
  const existing = await readEntry(descriptionPath(file), id).catch(() => undefined);
  if (existing === undefined || !matchesRosterEntry(existing, [share])) {
    const entry = existing ?? { ...details, id, file, storedAt: new Date().toISOString() };
    await writeEntry({ ...entry, fingerprints: [...(existing?.fingerprints ?? []), fingerprint] });
  }
  // Sync the parent folders too, because they may be new.
  for (const parent of [dirname(folder), resolve(home)]) await syncFolder(parent);
  return { ...share, file };
}

/** Finds the stored share that is the roster's current one for `holder`; the latest copy, if there are several. */
export async function findCustodianShare(
  home: string,
  roster: Roster,
  holder: string,
): Promise<StoredCustodianShare | undefined> {
  const rosterEntry = roster.shares.find((one) => slugifyPersonName(one.holder) === slugifyPersonName(holder));
  if (rosterEntry === undefined) return undefined;
  const { entries } = await readCustodianShareStore(home);
  const entry = entries.findLast((one) => matchesRosterEntry(one, [rosterEntry]));
  if (entry === undefined) return undefined;
  const { cluster, generation, ceremony, x, file } = entry;
  return { cluster, generation, holder: entry.holder, ceremony, x, fingerprint: rosterEntry.fingerprint, file };
}

/** Records that a ceremony has completed with this roster in effect. The reviewed roster may be older for a while. */
export async function saveLastCeremonyRoster(home: string, roster: Roster): Promise<void> {
  const folder = clusterFolder(home, roster.cluster);
  await ensurePrivateFolder(folder);
  await writeJson(join(folder, ROSTER_FILE), { markedAt: new Date().toISOString(), roster });
  await markStoredSharesListedInRoster(home, roster);
}

/**
 * Marks the stored shares that a roster lists, so that they are still known as old after the cluster is reinitialised.
 */
export async function markStoredSharesListedInRoster(home: string, roster: Roster): Promise<void> {
  const rosterEntries = [...roster.shares, ...(roster.previous ?? [])];
  const inEffectAt = new Date(getLastShareVerificationTime(roster) || Date.now()).toISOString();
  for (const entry of (await readCustodianShareStore(home)).entries) {
    if (entry.inEffectAt === undefined && matchesRosterEntry(entry, rosterEntries))
      await writeEntry({ ...entry, inEffectAt });
  }
}

/**
 * Returns the roster that `saveLastCeremonyRoster` last saved for a cluster.
 * @throws QuorateError `file-invalid`.
 */
export async function readLastCeremonyRoster(
  home: string,
  cluster: string,
): Promise<RosterFromLastJoinedCeremony | undefined> {
  const saved = await ignoreMissingFile(readJson(join(clusterFolder(home, cluster), ROSTER_FILE), lastRosterSchema));
  // Two names that differ in case share a folder on macOS.
  return saved?.roster.cluster === cluster ? saved : undefined;
}

/** Lists the shares in the order in which they were stored. One damaged file does not hide the others. */
export async function readCustodianShareStore(
  home: string,
): Promise<{ readonly entries: readonly ShareStoreEntry[]; readonly damaged: readonly string[] }> {
  const entries: ShareStoreEntry[] = [];
  const damaged: string[] = [];
  const root = resolve(home, 'shares');
  for (const cluster of await listFolder(root)) {
    for (const name of await listFolder(join(root, cluster))) {
      const path = join(root, cluster, name);
      const [, id] = DESCRIPTION_NAME.exec(name) ?? [];
      if (name.endsWith('.pgp') && !existsSync(descriptionPath(path))) damaged.push(path);
      if (id === undefined) continue;
      const entry = await readEntry(path, id).catch(() => undefined);
      if (entry === undefined) damaged.push(path.replace(/\.json$/, '.pgp'));
      else entries.push(entry);
    }
  }
  return { entries: entries.toSorted((a, b) => a.storedAt.localeCompare(b.storedAt)), damaged };
}

export async function deleteCustodianShare({ file }: ShareStoreEntry): Promise<void> {
  for (const path of [file, descriptionPath(file)]) {
    await rm(path, { force: true }).catch((error: unknown) => {
      throw toFileError(path, error);
    });
  }
  await syncFolder(dirname(file));
}

/** Reports whether any of the roster entries has a fingerprint of this share. */
export function matchesRosterEntry(
  entry: ShareStoreEntry,
  rosterEntries: readonly { readonly fingerprint: ShareFingerprint }[],
): boolean {
  return rosterEntries.some(({ fingerprint }) =>
    entry.fingerprints.some(({ salt, sha256 }) => salt === fingerprint.salt && sha256 === fingerprint.sha256),
  );
}

function clusterFolder(home: string, cluster: string): string {
  if (!CLUSTER_NAME_PATTERN.test(cluster)) throw new QuorateError('usage', "the cluster's name has invalid characters");
  return resolve(home, 'shares', cluster.replaceAll('/', '+'));
}

const descriptionPath = (file: string): string => file.replace(/\.pgp$/, '.json');

async function listFolder(folder: string): Promise<readonly string[]> {
  return readdir(folder).catch((error: unknown) => {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw toFileError(folder, error);
  });
}

async function readEntry(path: string, id: string): Promise<ShareStoreEntry> {
  const file = path.replace(/\.json$/, '.pgp');
  const message = await readFileWithLimit(file);
  if (!createHash('sha256').update(message).digest('hex').startsWith(id)) throw createCorruptFileError(file);
  return { ...(await readJson(path, descriptionSchema)), id, file };
}

async function writeEntry({ id: _, file, ...description }: ShareStoreEntry): Promise<void> {
  await writeJson(descriptionPath(file), v.parse(descriptionSchema, description));
}

async function readJson<S extends v.GenericSchema>(path: string, schema: S): Promise<v.InferOutput<S>> {
  const parsed = v.safeParse(schema, parseJsonOrUndefined(await readTextFile(path)));
  if (!parsed.success) throw createCorruptFileError(path);
  return parsed.output;
}

async function writeJson(path: string, value: unknown): Promise<void> {
  await replaceFile(path, `${JSON.stringify(value, undefined, 2)}\n`);
}

function createCorruptFileError(path: string): QuorateError {
  return new QuorateError('file-invalid', `${path} is corrupt`, { hint: 'Restore the file from your backup.' });
}
