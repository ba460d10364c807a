import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { CLOCK_TOLERANCE_MS } from '../../core/evidence.ts';
import { ignoreMissingFile, readFileWithLimit, replaceFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import type { SshKeygen } from '../../core/programs/ssh-keygen.ts';
import { statementHashSchema } from '../shares/sign-and-parse-status-statement.ts';
import { normaliseTextFile, type BackupManifestCustodian, type SignedBackupManifest } from './manifest.ts';

/** A drill is a custodian's signed confirmation that they decrypted their piece, and that it matched the manifest. */

const DRILL_SIGNATURE_NAMESPACE = 'quorate-backup-drill';
const DRILLS_FOLDER = 'drills';

const drillSchema = v.strictObject({
  format: v.literal('quorate-backup-drill/1'),
  manifest: statementHashSchema,
  custodian: v.string(),
  time: v.pipe(v.string(), v.isoTimestamp()),
});

/**
 * Writes a signed drill.
 * @returns the drill's file; its signature is beside it.
 * @throws QuorateError as `SshKeygen.sign`.
 */
export async function recordBackupDrill(
  folder: string,
  { hash }: SignedBackupManifest,
  { name }: BackupManifestCustodian,
  sign: (request: { readonly namespace: string; readonly bytes: Uint8Array }) => Promise<Uint8Array>,
): Promise<string> {
  const time = new Date().toISOString();
  const drill: v.InferOutput<typeof drillSchema> = {
    format: 'quorate-backup-drill/1',
    manifest: hash,
    custodian: name,
    time,
  };
  const bytes = new TextEncoder().encode(`${JSON.stringify(drill)}\n`);
  const signature = await sign({ namespace: DRILL_SIGNATURE_NAMESPACE, bytes });
  const file = join(folder, DRILLS_FOLDER, `${slugifyCustodianName(name)}-${time.slice(0, 10)}.json`);
  await ensurePrivateFolder(join(folder, DRILLS_FOLDER));
  await replaceFile(`${file}.sig`, signature);
  await replaceFile(file, bytes);
  return file;
}

/** @returns the time of each custodian's last valid drill, and the files that are not a valid drill of this backup. */
export async function readBackupDrills(
  folder: string,
  { hash, manifest }: SignedBackupManifest,
  sshKeygen: Pick<SshKeygen, 'check'>,
): Promise<{ readonly last: ReadonlyMap<string, string>; readonly invalid: readonly string[] }> {
  const last = new Map<string, string>();
  const invalid: string[] = [];
  const names = await readdir(join(folder, DRILLS_FOLDER)).catch(() => []);
  for (const name of names.filter((one) => one.endsWith('.json') && !one.startsWith('.')).sort()) {
    const file = join(folder, DRILLS_FOLDER, name);
    const bytes = normaliseTextFile(await readFileWithLimit(file));
    const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), drillSchema), new TextDecoder().decode(bytes));
    const signatureCheck = await ignoreMissingFile(
      sshKeygen.check({ namespace: DRILL_SIGNATURE_NAMESPACE, signature: `${file}.sig`, bytes }),
    );
    const drill = parsed.success && parsed.output.manifest === hash ? parsed.output : undefined;
    const pinnedKey = manifest.custodians.find((one) => one.name === drill?.custodian)?.ssh;
    const isSigned = signatureCheck?.ok === true && signatureCheck.key === pinnedKey;
    if (drill === undefined || !isSigned || Date.parse(drill.time) > Date.now() + CLOCK_TOLERANCE_MS)
      invalid.push(name);
    else if (drill.time > (last.get(drill.custodian) ?? '')) last.set(drill.custodian, drill.time);
  }
  return { last, invalid };
}
