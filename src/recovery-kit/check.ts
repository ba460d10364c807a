import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config } from '../config/config.ts';
import { describeServerVersionFact, listFacts } from './facts.ts';
import {
  CHECKSUMS_FILE,
  computeFileChecksum,
  KIT_INDEX_FILE,
  type KitIndex,
  PENDING_FOLDER,
  readKitChecksums,
  readKitIndex,
  SECRETS_FOLDER,
} from './format.ts';
import { readInstallation } from './installation.ts';

export interface RecoveryKitCheck {
  /** The time at which the kit was written; empty if the kit is too damaged to tell. */
  readonly time: string;
  /** Clauses such as `RUNBOOK.md is damaged`. Age is not among them: evaluate `time` as evidence of the kind `kit`. */
  readonly problems: readonly string[];
}

/**
 * Checks that the kit in `folder` is intact, and that nothing a recovery needs has changed since. Contacts no server.
 * @returns undefined if the folder holds no kit.
 */
export async function checkRecoveryKit(config: Config, folder: string): Promise<RecoveryKitCheck | undefined> {
  const [index, checksums] = await Promise.all([readKitIndex(folder), readKitChecksums(folder)]);
  const time = index?.written ?? '';
  if (existsSync(join(folder, PENDING_FOLDER))) return { time, problems: ['its last update was interrupted'] };
  if (index === undefined && checksums.size === 0) return undefined;
  const describeDamage = (path: string): string =>
    `${path} is ${existsSync(join(folder, path)) ? 'damaged' : 'missing'}`;
  const problems = new Set<string>();
  if (index === undefined) problems.add(describeDamage(KIT_INDEX_FILE));
  else if (index.files.some((path) => !checksums.has(path))) problems.add(describeDamage(CHECKSUMS_FILE));
  for (const [path, checksum] of checksums) {
    if ((await computeFileChecksum(join(folder, path))) !== checksum) problems.add(describeDamage(path));
  }
  if ((await readdir(join(folder, SECRETS_FOLDER)).catch(() => [])).length > 0)
    problems.add(`it has files in ${SECRETS_FOLDER}/`);
  return { time, problems: [...problems, ...(index === undefined ? [] : await listChanges(config, index))] };
}

async function listChanges(config: Config, index: KitIndex): Promise<readonly string[]> {
  const installation = await readInstallation(config);
  const recorded = new Map(Object.entries(index.facts));
  const changes = listFacts(installation).flatMap(({ subject, digests, isOptional = false }) => {
    const earlier = recorded.get(subject);
    if (earlier === undefined) return isOptional ? [] : [`${subject} is not in the kit`];
    return digests.some((digest) => earlier.includes(digest)) ? [] : [`${subject} has changed`];
  });
  // A fact that cannot be read any more may have changed.
  const unreadable = installation.unreadable.filter(({ subject }) => recorded.has(subject));
  const withoutManifest = installation.clusters.filter(
    ({ name, manifests }) => manifests.length === 0 && recorded.has(describeServerVersionFact(name)),
  );
  return [
    ...changes,
    ...unreadable.map(({ subject }) => `${subject} cannot be read`),
    ...withoutManifest.map(({ name }) => `no snapshot manifest of ${name} can be read`),
  ];
}
