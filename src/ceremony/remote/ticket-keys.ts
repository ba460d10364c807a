import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import * as v from 'valibot';
import { parseDocument } from '../../core/documents/document.ts';
import { rethrowBug } from '../../core/errors.ts';
import { isFileFault } from '../../core/files/file-faults.ts';
import { readBounded, readText } from '../../core/files/files.ts';
import type { PublicKeyFacts } from '../../core/openpgp/openpgp.ts';
import { loadScriptKeys } from '../keys.ts';
import type { Run } from '../kind.ts';
import { SCRIPT_FILE } from '../record/folder.ts';
import { type Custodian, custodian } from '../script.ts';
import type { CeremonyTools } from '../tools.ts';

/** Finds the OpenPGP public keys to which tickets are encrypted. The roster has only their fingerprints. */

/** Twice the largest number of shares: a folder may also hold an SSH key for each custodian. */
const MAX_FILES_PER_FOLDER = 512;

type KeySetting = Pick<Run, 'cluster' | 'roster' | 'scriptFolder' | 'tools'>;

const scriptCustodians = v.looseObject({ custodians: v.optional(v.array(custodian), []) });

/**
 * Returns the keys of the roster's holders and of the script's custodians, by name. A missing or unusable key is left out.
 * @throws QuorateError `file-missing`, `document-invalid` if the record's copy of the script cannot be read.
 */
export async function ticketKeys(run: KeySetting & Pick<Run, 'folder'>): Promise<ReadonlyMap<string, PublicKeyFacts>> {
  const file = join(run.folder, SCRIPT_FILE);
  return findTicketKeys(run, parseDocument(await readText(file), scriptCustodians, { file }).custodians);
}

/**
 * Does the same as `ticketKeys` before there is a record. The script's key wins over the roster's, because a rotation
 * may be replacing a key that was lost or stolen.
 */
export async function findTicketKeys(
  { cluster, roster, scriptFolder, tools }: KeySetting,
  custodians: readonly Custodian[],
): Promise<ReadonlyMap<string, PublicKeyFacts>> {
  const named = custodians.flatMap(({ name, pgp }) => (pgp === undefined ? [] : [{ holder: name, pgp }]));
  const { keys } = await loadScriptKeys(named, scriptFolder, tools, 0);
  const fingerprints = new Map([
    ...(roster?.shares ?? []).map(({ holder, pgp }) => [holder, pgp] as const),
    ...named.map(({ holder, pgp }) => [holder, pgp.fingerprint] as const),
  ]);
  const wanted = [...fingerprints].filter(([holder]) => !keys.has(holder)).map(([holder, pgp]) => ({ holder, pgp }));
  const folders = [scriptFolder, ...(cluster.configFolders ?? [])].map((folder) => resolve(folder, 'keys'));
  return new Map([...(await findCustodianKeys(folders, wanted, tools)), ...keys]);
}

/** Finds usable public keys by their full fingerprints. File names do not matter; other files and subfolders are ignored. */
export async function findCustodianKeys(
  folders: readonly string[],
  wanted: readonly { readonly holder: string; readonly pgp: string | undefined }[],
  tools: Pick<CeremonyTools, 'checkPublicKey' | 'now'>,
): Promise<ReadonlyMap<string, PublicKeyFacts>> {
  const found = new Map<string, PublicKeyFacts>();
  const isComplete = (): boolean => wanted.every(({ holder, pgp }) => pgp === undefined || found.has(holder));
  for (const folder of new Set(folders)) {
    for (const file of await listFolder(folder)) {
      if (isComplete()) return found;
      const key = await readPublicKey(file, tools);
      if (key === undefined) continue;
      for (const { holder, pgp } of wanted) if (pgp === key.fingerprint) found.set(holder, key);
    }
  }
  return found;
}

async function listFolder(folder: string): Promise<readonly string[]> {
  try {
    const names = (await readdir(folder)).sort();
    return names.slice(0, MAX_FILES_PER_FOLDER).map((name) => join(folder, name));
  } catch (error) {
    if (isFileFault(error)) return [];
    throw error;
  }
}

async function readPublicKey(
  file: string,
  tools: Pick<CeremonyTools, 'checkPublicKey' | 'now'>,
): Promise<PublicKeyFacts | undefined> {
  // Reading a named pipe would block.
  if ((await stat(file).catch(() => undefined))?.isFile() !== true) return undefined;
  let bytes: Uint8Array | undefined;
  try {
    bytes = await readBounded(file);
    return await tools.checkPublicKey(bytes, { now: tools.now(), minimumValidityDays: 0 });
  } catch (error) {
    rethrowBug(error);
    return undefined;
  } finally {
    // The folder may also hold private keys.
    bytes?.fill(0);
  }
}
