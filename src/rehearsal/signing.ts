import { writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { locateRecord } from '../ceremony/record/folder.ts';
import { participants } from '../ceremony/record/participants.ts';
import { readRecord } from '../ceremony/record/read.ts';
import { signRecord } from '../ceremony/record/signatures.ts';
import { verifyFolder } from '../ceremony/record/verify.ts';
import { readText } from '../core/files/files.ts';
import type { Programs } from '../core/programs/programs.ts';
import { type MadeUpCustodian, personNamed } from './custodians.ts';

interface Signing {
  readonly everybody: readonly MadeUpCustodian[];
  /** The file for the public keys, outside of the records. It must not exist. */
  readonly allowedSigners: string;
  readonly sshKeygen: Programs['sshKeygen'];
  readonly signal: AbortSignal;
}

/** Has every participant sign each record. @returns whether all records verify, with the signatures of every role. */
export async function signAndVerify(
  folders: readonly string[],
  { everybody, allowedSigners, sshKeygen, signal }: Signing,
): Promise<boolean> {
  const keys = new Set<string>();
  const records = [];
  for (const folder of folders) {
    const place = await locateRecord(folder);
    const signers = participants((await readRecord(place.record)).lines);
    for (const { name } of signers) {
      const { sshKeyFile, sshPublicFile } = personNamed(everybody, name);
      const { file } = await signRecord({ place, name, key: sshKeyFile, sshKeygen, signal });
      keys.add(`${basename(file, '.sig')} ${(await readText(sshPublicFile)).trim()}\n`);
    }
    records.push({ place, require: [...new Set(signers.flatMap(({ roles }) => roles))] });
  }
  await writeFile(allowedSigners, [...keys].join(''), { flag: 'wx', mode: 0o600 });
  const results = await Promise.all(records.map((one) => verifyFolder({ ...one, allowedSigners, sshKeygen, signal })));
  return results.every(({ ok }) => ok);
}
