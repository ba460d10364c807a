import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import * as v from 'valibot';
import { parseYamlDocument } from '../../core/documents/yaml.ts';
import { rethrowUnlessQuorateError } from '../../core/errors.ts';
import { isFileSystemError } from '../../core/files/file-errors.ts';
import { readFileWithLimit, readTextFile } from '../../core/files/files.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import { loadPgpKeys } from '../shares/pgp-keys.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { CEREMONY_SCRIPT_FILE } from '../../record/folder.ts';
import { type Custodian, custodianSchema } from '../../ceremony-protocol/scripts/common-fields.ts';
import type { CeremonyDependencies } from '../engine/ceremony-dependencies.ts';

/** Finds the OpenPGP public keys to which tickets are encrypted. The roster has only their fingerprints. */

/** Twice the largest number of shares: a folder may also hold an SSH key for each custodian. */
const MAX_FILES_PER_FOLDER = 512;

export const ADD_PUBLIC_KEYS_HINT =
  "Put the custodians' OpenPGP public keys into keys/ beside quorate.yaml. The custodian roster must list each key's fingerprint, under pgp.";

type KeySearchContext = Pick<CeremonyContext, 'cluster' | 'roster' | 'scriptFolder' | 'tools'>;

const scriptCustodians = v.looseObject({ custodians: v.optional(v.array(custodianSchema), []) });

/**
 * Returns the keys of the roster's holders and the script's custodians, by name. Missing or unusable keys are omitted.
 * @throws QuorateError `file-missing`, `document-invalid` if the record's copy of the script cannot be read.
 */
export async function loadCustodianTokenEncryptionKeys(
  run: KeySearchContext & Pick<CeremonyContext, 'folder'>,
): Promise<ReadonlyMap<string, PgpPublicKeyInfo>> {
  return findCustodianTokenEncryptionKeys(run, await loadScriptCustodians(run));
}

/** Reads the custodians from the record's copy of the script. */
export async function loadScriptCustodians({ folder }: Pick<CeremonyContext, 'folder'>): Promise<readonly Custodian[]> {
  const file = join(folder, CEREMONY_SCRIPT_FILE);
  return parseYamlDocument(await readTextFile(file), scriptCustodians, { file }).custodians;
}

/**
 * Like `loadCustodianTokenEncryptionKeys`, for use before a record exists. The script's key takes precedence over the
 * roster's, because a rotation may be replacing a lost or stolen key.
 */
export async function findCustodianTokenEncryptionKeys(
  { cluster, roster, scriptFolder, tools }: KeySearchContext,
  custodians: readonly Custodian[],
): Promise<ReadonlyMap<string, PgpPublicKeyInfo>> {
  const scriptKeys = custodians.flatMap(({ name, pgp }) => (pgp === undefined ? [] : [{ holder: name, pgp }]));
  const { keys } = await loadPgpKeys(scriptKeys, scriptFolder, tools, 0);
  const fingerprints = new Map([
    ...(roster?.shares ?? []).map(({ holder, pgp }) => [holder, pgp] as const),
    ...scriptKeys.map(({ holder, pgp }) => [holder, pgp.fingerprint] as const),
  ]);
  const requestedKeys = [...fingerprints]
    .filter(([holder]) => !keys.has(holder))
    .map(([holder, pgp]) => ({ holder, pgp }));
  const folders = [scriptFolder, ...(cluster.configFolders ?? [])].map((folder) => resolve(folder, 'keys'));
  return new Map([...(await findCustodianKeysByFingerprint(folders, requestedKeys, tools)), ...keys]);
}

/** Finds usable public keys by their full fingerprints. File names do not matter; other files and subfolders are ignored. */
export async function findCustodianKeysByFingerprint(
  folders: readonly string[],
  requestedKeys: readonly { readonly holder: string; readonly pgp: string | undefined }[],
  tools: Pick<CeremonyDependencies, 'checkPublicKey' | 'now'>,
): Promise<ReadonlyMap<string, PgpPublicKeyInfo>> {
  const keys = new Map<string, PgpPublicKeyInfo>();
  const isComplete = (): boolean => requestedKeys.every(({ holder, pgp }) => pgp === undefined || keys.has(holder));
  for (const folder of new Set(folders)) {
    for (const file of await listFolder(folder)) {
      if (isComplete()) return keys;
      const key = await readPublicKey(file, tools);
      if (key === undefined) continue;
      for (const { holder, pgp } of requestedKeys) if (pgp === key.fingerprint) keys.set(holder, key);
    }
  }
  return keys;
}

async function listFolder(folder: string): Promise<readonly string[]> {
  try {
    const names = (await readdir(folder)).sort();
    return names.slice(0, MAX_FILES_PER_FOLDER).map((name) => join(folder, name));
  } catch (error) {
    if (isFileSystemError(error)) return [];
    throw error;
  }
}

async function readPublicKey(
  file: string,
  tools: Pick<CeremonyDependencies, 'checkPublicKey' | 'now'>,
): Promise<PgpPublicKeyInfo | undefined> {
  // Reading a named pipe would block.
  if ((await stat(file).catch(() => undefined))?.isFile() !== true) return undefined;
  let bytes: Uint8Array | undefined;
  try {
    bytes = await readFileWithLimit(file);
    return await tools.checkPublicKey(bytes, { now: tools.now(), minimumValidityDays: 0 });
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return undefined;
  } finally {
    // The folder may also hold private keys.
    bytes?.fill(0);
  }
}
