import { createHash } from 'node:crypto';
import { join } from 'node:path';
import * as v from 'valibot';
import { parseYamlDocument, renderYaml } from '../core/documents/yaml.ts';
import { rethrowUnexpected } from '../core/errors.ts';
import { readFileWithLimit, readTextFile } from '../core/files/files.ts';

/* The two files that describe a recovery kit: its index, and its checksums. */

export const KIT_INDEX_FILE = 'kit.yaml';
export const CHECKSUMS_FILE = 'SHA256SUMS';
export const RUNBOOK_FILE = 'RUNBOOK.md';
/** The kit's quorate.yaml expects secret files in this folder, which only a working copy of the kit may have. */
export const SECRETS_FOLDER = 'secrets';
/** Holds a complete new kit while its files are moved into place. */
export const PENDING_FOLDER = '.quorate-kit.pending';

const MAX_KIT_FILE_BYTES = 16 << 20;
/** No segment starts with a dot, so a path cannot leave the kit. */
const KIT_PATH = String.raw`\w[\w.+-]*(?:/\w[\w.+-]*)*`;
const CHECKSUM_LINE = new RegExp(`^([0-9a-f]{64})  (${KIT_PATH})$`, 'gm');

/** Not strict, so that later versions can add fields. */
const indexSchema = v.object({
  kit: v.literal(1),
  written: v.pipe(v.string(), v.isoTimestamp()),
  quorate: v.string(),
  files: v.array(v.pipe(v.string(), v.regex(new RegExp(`^${KIT_PATH}$`)))),
  /** The digests of the facts that the kit was written from, by subject. */
  facts: v.record(v.string(), v.array(v.string())),
});

export type KitIndex = v.InferOutput<typeof indexSchema>;

/** The content of a kit's files, by path in the kit. */
export type KitFiles = ReadonlyMap<string, string>;

export const computeChecksum = (content: string | Uint8Array): string =>
  createHash('sha256').update(content).digest('hex');

/** @throws QuorateError `document-invalid` if `readKitIndex` would take the index for damaged. */
export function renderKitIndex(index: KitIndex): string {
  const text = renderYaml(index, {
    comment: `Describes this recovery kit for quorate. People start with ${RUNBOOK_FILE}.`,
  });
  parseYamlDocument(text, indexSchema, { file: `the new ${KIT_INDEX_FILE}` });
  return text;
}

/** Renders the input of `sha256sum -c`. */
export const renderChecksums = (files: KitFiles): string =>
  [...files].map(([path, content]) => `${computeChecksum(content)}  ${path}\n`).join('');

/** Returns a kit's index, or undefined if it is missing or damaged. */
export async function readKitIndex(folder: string): Promise<KitIndex | undefined> {
  const file = join(folder, KIT_INDEX_FILE);
  try {
    return parseYamlDocument(await readTextFile(file), indexSchema, { file });
  } catch (error) {
    rethrowUnexpected(error);
    return undefined;
  }
}

/** Returns the listed checksums by path; none if the file is missing, or is not a kit's. */
export async function readKitChecksums(folder: string): Promise<ReadonlyMap<string, string>> {
  const text = (await readTextFile(join(folder, CHECKSUMS_FILE)).catch(rethrowUnexpected)) ?? '';
  const checksums = new Map([...text.matchAll(CHECKSUM_LINE)].map(([, checksum = '', path = '']) => [path, checksum]));
  return checksums.has(KIT_INDEX_FILE) && checksums.has(RUNBOOK_FILE) ? checksums : new Map();
}

/** Returns a file's checksum, or undefined if the file cannot be read. */
export async function computeFileChecksum(file: string): Promise<string | undefined> {
  const content = await readFileWithLimit(file, MAX_KIT_FILE_BYTES).catch(rethrowUnexpected);
  return content === undefined ? undefined : computeChecksum(content);
}
