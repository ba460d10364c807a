import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { collectRemoteDecryptionProofs, type ShareAwaitingDecryptionTest } from '../remote/verify-shares.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { RecordLineByEventName, RecordLine } from '../../record/events.ts';
import type { RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import type { Custodian } from '../../ceremony-protocol/scripts/common-fields.ts';

/** The recorded proof that a custodian decrypted their share. */
export type RecordedShareDecryption = RecordLineByEventName<'share.proved'>;

function wrongOwnerError(name: string, otherHolder: string): QuorateError {
  return new QuorateError('share-owner', `${name} submitted the fingerprint of ${otherHolder}'s share`, {
    hint: `Resume the ceremony, and have ${name} decrypt their own share file.`,
  });
}

/**
 * Prompts one custodian to decrypt their share, and records its fingerprint.
 * @throws QuorateError `share-owner` if another custodian has already proved this share: the wrong file was decrypted.
 */
async function proveShare(
  run: CeremonyContext,
  { name, file, single, taken, generation }: ShareAwaitingDecryptionTest,
  canGoRemote: boolean,
): Promise<void> {
  const proof = await run.people.prove({
    holder: name,
    file: join(run.folder, file),
    ciphertext: await readFileWithLimit(join(run.folder, file)),
    single,
    taken,
    canGoRemote,
  });
  const otherHolder = taken.get(proof.x);
  if (otherHolder !== undefined) {
    throw wrongOwnerError(name, otherHolder);
  }
  await run.record({
    event: 'share.proved',
    who: name,
    x: proof.x,
    salt: proof.salt,
    fingerprint: `sha256:${proof.sha256}`,
    generation,
    how: proof.how,
  });
}

/**
 * Collects a decryption proof from each custodian: in sequence if they are present, in any order if they are remote.
 */
export async function collectShareDecryptionProofs(
  run: CeremonyContext,
  issued: readonly (Omit<ShareAwaitingDecryptionTest, 'taken'> & { readonly ssh?: string | undefined })[],
  /** Returns the proofs recorded so far. */
  proofs: () => ReadonlyMap<string, RecordedShareDecryption>,
): Promise<void> {
  const taken = (): ReadonlyMap<string, string> => new Map([...proofs()].map(([who, { x }]) => [x, who]));
  const pending = issued.filter(({ name }) => !proofs().has(name));
  if (run.remote === undefined) {
    const canGoRemote = issued.every(({ ssh }) => ssh !== undefined);
    for (const one of pending) await proveShare(run, { ...one, taken: taken() }, canGoRemote);
    return;
  }
  const messages = await Promise.all(
    pending.map(async (one) => ({ ...one, ciphertext: await readFileWithLimit(join(run.folder, one.file)) })),
  );
  await collectRemoteDecryptionProofs(run, run.remote, messages, async ({ custodian, x, fingerprint, proof }) => {
    const otherHolder = taken().get(x);
    if (otherHolder !== undefined) throw wrongOwnerError(custodian, otherHolder);
    const generation = pending[0]?.generation ?? 0;
    const how = 'the custodian decrypted the share on their own machine and sent a signed receipt';
    await run.record({ event: 'share.proved', who: custodian, x, salt: proof.salt, fingerprint, generation, how });
  });
  const missing = pending.filter(({ name }) => !proofs().has(name)).map(({ name }) => name);
  if (missing.length > 0) {
    throw new QuorateError(
      'ceremony-interrupted',
      `${missing.join(', ')} did not confirm that they can decrypt their share`,
      { hint: 'Resume the ceremony when those custodians are available.' },
    );
  }
}

/** Returns each custodian's latest decryption proof in the record. */
export function readRecordedShareDecryptions(
  events: readonly RecordLine[],
): ReadonlyMap<string, RecordedShareDecryption> {
  const proofs = new Map<string, RecordedShareDecryption>();
  for (const event of events) {
    if (event.event === 'share.proved' && event.who !== undefined) proofs.set(event.who, event);
  }
  return proofs;
}

/**
 * Builds the roster entries from the custodians' decryption proofs.
 * @throws QuorateError `bug` if a proof is missing.
 */
export function buildRosterEntries(
  custodians: readonly Custodian[],
  proofs: ReadonlyMap<string, RecordedShareDecryption>,
): readonly RosterEntry[] {
  return custodians.map(({ name, pgp, ssh }): RosterEntry => {
    const proof = proofs.get(name);
    if (proof === undefined)
      throw new QuorateError('bug', `the record has no confirmation that ${name} can decrypt their share`);
    return {
      'holder': name,
      'x': proof.x,
      'fingerprint': { salt: proof.salt, sha256: proof.fingerprint.slice('sha256:'.length) },
      ...(pgp === undefined ? {} : { pgp: pgp.fingerprint }),
      ...(ssh === undefined ? {} : { ssh: ssh.fingerprint }),
      'status': 'proved',
      'proved-at': proof.time,
    };
  });
}
