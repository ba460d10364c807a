import { existsSync } from 'node:fs';
import { mkdtemp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { parseYamlDocument, renderYaml } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { readTextFile, syncFolder, writeNewFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { personNameSchema } from '../../ceremony-protocol/scripts/common-fields.ts';

const IDENTITY_FOLDER = 'identity';
const DESCRIPTION_FILE = 'identity.yaml';
const PUBLIC_KEY_FILE = 'public.asc';
const SECRET_KEY_FILES = { passphrase: 'secret.asc', age: 'secret.asc.age' } as const;

const descriptionSchema = v.object({
  'name': personNameSchema,
  'pgp': v.pipe(v.string(), v.regex(/^[0-9A-F]{40}$/)),
  'ssh': v.pipe(v.string(), v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/)),
  'protection': v.picklist(['passphrase', 'age']),
  /** Absolute paths of the files passed to `age --identity`. */
  'age-identities': v.optional(v.pipe(v.array(v.string()), v.readonly())),
});

type IdentityDescription = v.InferOutput<typeof descriptionSchema>;

/** The key that `custodian init` created on this machine. */
export interface CustodianIdentity extends IdentityDescription {
  readonly publicKeyFile: string;
  readonly secretKeyFile: string;
}

/**
 * Loads this machine's custodian identity, or returns undefined if there is none.
 * @throws QuorateError `document-invalid`, `file-missing`, `file-invalid`.
 */
export async function loadCustodianIdentity(home: string): Promise<CustodianIdentity | undefined> {
  const folder = join(home, IDENTITY_FOLDER);
  if (!existsSync(folder)) return undefined;
  const file = join(folder, DESCRIPTION_FILE);
  return addKeyFilePaths(folder, parseYamlDocument(await readTextFile(file), descriptionSchema, { file }));
}

/** @throws QuorateError `file-exists` if `home` already has an identity. */
export function assertNoCustodianIdentity(home: string): void {
  if (!existsSync(join(home, IDENTITY_FOLDER))) return;
  throw new QuorateError('file-exists', `there is already a custodian key in ${home}`, {
    hint: 'The key is never overwritten, because your shares are encrypted to it. Run `quorate custodian check` to see it. For a second key, set QUORATE_CUSTODIAN_HOME to another folder.',
  });
}

/**
 * Stores an identity atomically. `keys.secretKey` is already encrypted.
 * @throws QuorateError `file-exists`, `file-invalid`.
 */
export async function saveCustodianIdentity(
  home: string,
  description: IdentityDescription,
  keys: { readonly publicKey: string; readonly secretKey: Uint8Array },
): Promise<CustodianIdentity> {
  await ensurePrivateFolder(home);
  const folder = join(home, IDENTITY_FOLDER);
  const tempFolder = await mkdtemp(`${folder}.new-`).catch((error: unknown) => {
    throw toFileError(home, error);
  });
  try {
    const { publicKeyFile, secretKeyFile } = addKeyFilePaths(tempFolder, description);
    await writeNewFile(secretKeyFile, keys.secretKey);
    await writeNewFile(publicKeyFile, keys.publicKey);
    await writeNewFile(join(tempFolder, DESCRIPTION_FILE), renderYaml(description));
    // A rename never replaces a folder that has files in it.
    await rename(tempFolder, folder).catch((error: unknown) => {
      assertNoCustodianIdentity(home);
      throw toFileError(folder, error);
    });
  } finally {
    await rm(tempFolder, { recursive: true, force: true });
  }
  await syncFolder(home);
  return addKeyFilePaths(folder, description);
}

/** Renames the identity, if there is one. It is kept, because its passphrase may yet be remembered. */
export async function setCustodianIdentityAside(home: string): Promise<void> {
  const folder = join(home, IDENTITY_FOLDER);
  if (!existsSync(folder)) return;
  await rename(folder, `${folder}.replaced-${new Date().toISOString().replaceAll(':', '')}`).catch((error: unknown) => {
    throw toFileError(folder, error);
  });
}

function addKeyFilePaths(folder: string, description: IdentityDescription): CustodianIdentity {
  return {
    ...description,
    publicKeyFile: join(folder, PUBLIC_KEY_FILE),
    secretKeyFile: join(folder, SECRET_KEY_FILES[description.protection]),
  };
}
