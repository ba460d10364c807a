import { writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { locateRecord } from '../record/folder.ts';
import { listParticipants } from '../record/participants.ts';
import { readRecord } from '../record/read.ts';
import { signRecord } from '../record/signatures.ts';
import { verifyRecordFolder } from '../record/verify.ts';
import { readTextFile } from '../core/files/files.ts';
import type { ExternalPrograms } from '../core/programs/external-programs.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../local-cluster/simulated-custodians.ts';

interface SigningOptions {
  readonly everybody: readonly SimulatedCustodian[];
  /** The file for the public keys, outside of the records. It must not exist. */
  readonly allowedSigners: string;
  readonly sshKeygen: ExternalPrograms['sshKeygen'];
  readonly signal: AbortSignal;
}

/**
 * Signs each record as every participant.
 * @returns whether all records verify, with the signatures of every role.
 */
export async function signAndVerifyRecords(
  folders: readonly string[],
  { everybody, allowedSigners, sshKeygen, signal }: SigningOptions,
): Promise<boolean> {
  const keys = new Set<string>();
  const records = [];
  for (const folder of folders) {
    const place = await locateRecord(folder);
    const signers = listParticipants((await readRecord(place.record)).lines);
    for (const { name } of signers) {
      const { sshKeyFile, sshPublicFile } = getSimulatedCustodian(everybody, name);
      const { file } = await signRecord({ place, name, key: sshKeyFile, sshKeygen, signal });
      keys.add(`${basename(file, '.sig')} ${(await readTextFile(sshPublicFile)).trim()}\n`);
    }
    records.push({ place, require: [...new Set(signers.flatMap(({ roles }) => roles))] });
  }
  await writeFile(allowedSigners, [...keys].join(''), { flag: 'wx', mode: 0o600 });
  const results = await Promise.all(
    records.map((one) => verifyRecordFolder({ ...one, allowedSigners, sshKeygen, signal })),
  );
  return results.every(({ ok }) => ok);
}
