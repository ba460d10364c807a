import { mkdir, readdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, syncFolder, writeNewFile } from '../../core/files/files.ts';
import type { SshKeygen, SshSigner } from '../../core/programs/ssh-keygen.ts';
import { slugifyPersonName } from '../scripts/common-fields.ts';
import { decodeText } from '../../core/text-encoding.ts';
import { parseRoster } from './roster.ts';
import type { Roster } from './schema.ts';

/** The SSHSIG namespace of rosters. It keeps roster and record signatures from being interchangeable. */
const ROSTER_NAMESPACE = 'quorate-roster';

/** Returns `roster.signatures/GENERATION` beside the roster, which holds one `NAME.sig` per signer. */
export function getRosterSignatureFolder(rosterPath: string, generation: number): string {
  const name = basename(rosterPath).replace(/\.ya?ml$/, '');
  return join(dirname(rosterPath), `${name}.signatures`, generation.toString());
}

/**
 * Signs the roster file's exact bytes, saves the signature beside it, and returns the signature's path.
 * Verify it with `ssh-keygen -Y verify -f ALLOWED_SIGNERS -I NAME -n quorate-roster -s NAME.sig < roster.yaml`.
 * @throws QuorateError `key-unusable`; `file-exists` if this person has already signed; as `loadRoster`.
 */
export async function signRoster(
  sshKeygen: SshSigner,
  path: string,
  options: { readonly who: string; readonly key: string; readonly signal?: AbortSignal | undefined },
): Promise<string> {
  const bytes = await readFileWithLimit(path);
  const { generation } = parseRoster(decodeText(bytes, path), path);
  const signature = await sshKeygen.sign({
    key: options.key,
    namespace: ROSTER_NAMESPACE,
    bytes,
    signal: options.signal,
  });
  const folder = getRosterSignatureFolder(path, generation);
  await mkdir(folder, { recursive: true });
  const file = join(folder, `${slugifyPersonName(options.who)}.sig`);
  await writeNewFile(file, signature);
  await syncFolder(dirname(folder));
  return file;
}

interface RosterTrust {
  readonly roster: Roster;
  /** Holders of the previous generation (of this one, for generation 1) whose signatures are valid. */
  readonly signed: readonly string[];
  /** Signature files that are invalid, or not from one of those holders. */
  readonly void: readonly string[];
  /** The number of signatures required: the previous generation's threshold. */
  readonly needed: number;
  readonly trusted: boolean;
}

/**
 * Verifies the signatures of the roster at `path`. A generation is trusted if a threshold of the previous generation's
 * custodians signed it; the first generation, if a threshold of its own did.
 * @param options.allowedSigners the verifier's own allowed signers file (ssh-keygen(1)), in which a holder's principal
 * is their name or its slug (`alice-example`). Keys listed in a roster prove nothing by themselves.
 * @param options.before the previous generation's roster, which the verifier already trusts.
 * @throws QuorateError `roster-invalid` if `before` is missing or is not the same cluster's previous generation;
 * `file-missing`; as `loadRoster`.
 */
export async function verifyRoster(
  sshKeygen: SshKeygen,
  path: string,
  options: { readonly allowedSigners: string; readonly before?: Roster; readonly signal?: AbortSignal | undefined },
): Promise<RosterTrust> {
  const bytes = await readFileWithLimit(path);
  const roster = parseRoster(decodeText(bytes, path), path);
  const signers = selectSigningRoster(roster, options.before);
  const folder = getRosterSignatureFolder(path, roster.generation);
  const files = (await readdir(folder).catch(() => [])).filter((file) => file.endsWith('.sig')).sort();
  const signed: string[] = [];
  const rejected: string[] = [];
  const seenKeys = new Set<string>();
  for (const file of files) {
    const holder = signers.shares.find((one) => `${slugifyPersonName(one.holder)}.sig` === file);
    const key = holder === undefined ? undefined : await verifySignature(holder.holder, join(folder, file));
    // A key counts once, even if it signs under two names.
    const isValid = key !== undefined && !seenKeys.has(key) && (holder?.ssh === undefined || holder.ssh === key);
    if (holder !== undefined && isValid) {
      seenKeys.add(key);
      signed.push(holder.holder);
    } else {
      rejected.push(file);
    }
  }
  const needed = signers.threshold;
  return { roster, signed, void: rejected, needed, trusted: signed.length >= needed };

  async function verifySignature(holder: string, signature: string): Promise<string | undefined> {
    for (const identity of new Set([holder, slugifyPersonName(holder)])) {
      const verified = await sshKeygen.verify({
        allowedSigners: options.allowedSigners,
        identity,
        namespace: ROSTER_NAMESPACE,
        signature,
        bytes,
        signal: options.signal,
      });
      if (verified.ok) return verified.key;
    }
    return undefined;
  }
}

/** Returns the roster whose holders must have signed. Checks that `roster` lists all shares of `before` as previous. */
function selectSigningRoster(roster: Roster, before: Roster | undefined): Roster {
  if (roster.generation === 1) {
    if (before === undefined) return roster;
    // A first generation sets its own threshold, so one signer could otherwise replace the trusted roster.
    throw new QuorateError(
      'roster-invalid',
      `the roster for generation 1 of ${roster.cluster} cannot follow a previous roster`,
      {
        hint: 'After a share rotation, do not trust this roster. Omit --before only if the cluster has never had a rotation.',
      },
    );
  }
  const name = `generation ${roster.generation} of ${roster.cluster}`;
  const hint = 'Pass the roster from before the last share rotation, exactly as it was signed.';
  if (before === undefined)
    throw new QuorateError(
      'roster-invalid',
      `cannot verify the roster for ${name} without the previous generation's roster`,
      {
        hint,
      },
    );
  if (before.cluster !== roster.cluster || before.generation !== roster.generation - 1)
    throw new QuorateError(
      'roster-invalid',
      `the roster given as the previous one must be for generation ${roster.generation - 1} of ${roster.cluster}`,
      {
        hint,
      },
    );
  if (before['cluster-id'] !== undefined && before['cluster-id'] !== roster['cluster-id'])
    throw new QuorateError(
      'roster-invalid',
      `the roster for ${name} has a different cluster ID than the previous roster`,
    );
  const previousFingerprints = new Set((roster.previous ?? []).map((one) => JSON.stringify(one.fingerprint)));
  if (!before.shares.every((one) => previousFingerprints.has(JSON.stringify(one.fingerprint))))
    throw new QuorateError('roster-invalid', `the roster for ${name} omits shares of the previous roster`);
  return before;
}
