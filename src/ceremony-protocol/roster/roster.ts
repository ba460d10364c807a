import * as v from 'valibot';
import { parseYamlDocument, renderYaml } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import { matchesShareFingerprint, type Share } from '../shares/share.ts';
import { type PreviousRosterEntry, type Roster, type RosterEntry, rosterSchema } from './schema.ts';

/** Older shares are forgotten, so that a roster, also inside a snapshot's manifest, stays small enough to read. */
const MAX_PREVIOUS_SHARES = 500;

/**
 * Parses a roster; `file` names it in messages.
 * @throws QuorateError `document-invalid`, listing every problem.
 */
export function parseRoster(text: string, file: string): Roster {
  return parseYamlDocument(text, rosterSchema, { file });
}

/** @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`. */
export async function loadRoster(path: string): Promise<Roster> {
  return parseRoster(await readTextFile(path), path);
}

/**
 * Renders the roster file. The output is deterministic, in schema order, because custodians sign its bytes.
 * @throws QuorateError `roster-invalid` if `roster` violates the schema.
 */
export function renderRoster(roster: Roster): string {
  const result = v.safeParse(rosterSchema, roster);
  if (!result.success) {
    throw new QuorateError('roster-invalid', `invalid roster for ${roster.cluster}: ${result.issues[0].message}`);
  }
  // The parsed output has its keys in schema order.
  const { cluster, generation, unlisted, previous = [] } = result.output;
  const optionalFields = {
    unlisted: unlisted === 0 ? undefined : unlisted,
    previous: previous.length === 0 ? undefined : previous,
  };
  return renderYaml(
    { ...result.output, ...optionalFields },
    {
      comment:
        `Who holds which share of ${cluster}: generation ${generation}. Nothing here is secret.\n` +
        'fingerprint.sha256 is SHA-256 over the bytes of salt and share:\n' +
        '  printf %s%s "$salt" "$share" | xxd -r -p | sha256sum',
    },
  );
}

type ShareLookupResult =
  | { readonly kind: 'current'; readonly entry: RosterEntry }
  | { readonly kind: 'old'; readonly entry: PreviousRosterEntry }
  /** `like` is the listed share with the same x-coordinate, if any, which suggests a typing error. */
  | { readonly kind: 'unknown'; readonly like?: RosterEntry };

/** Looks a share up in the roster by its fingerprint. */
export function identifyShare(roster: Roster, share: Share): ShareLookupResult {
  const entry = roster.shares.find((one) => one.x === share.x && matchesShareFingerprint(share, one.fingerprint));
  if (entry !== undefined) return { kind: 'current', entry };
  // Newest first. A share can be listed twice only if the roster was assembled from copies.
  const old = (roster.previous ?? [])
    .toSorted((a, b) => b.generation - a.generation)
    .find((one) => one.x === share.x && matchesShareFingerprint(share, one.fingerprint));
  if (old !== undefined) return { kind: 'old', entry: old };
  const like = roster.shares.find((one) => one.x === share.x);
  return like === undefined ? { kind: 'unknown' } : { kind: 'unknown', like };
}

/**
 * Returns the roster after a rotation: `shares` become current, and the current shares move to `previous`.
 * @throws QuorateError `roster-invalid` if the roster has unlisted shares, which could not be recognised later, and
 * `options.leaveUnlisted` is not set; or if the new shares violate the schema.
 */
export function createRosterForNewShares(
  roster: Roster,
  shares: readonly RosterEntry[],
  options: { readonly threshold: number; readonly leaveUnlisted?: boolean },
): Roster {
  if ((roster.unlisted ?? 0) > 0 && options.leaveUnlisted !== true) {
    throw new QuorateError('roster-invalid', `the roster of ${roster.cluster} does not list all current shares`, {
      hint: 'Ask the remaining custodians to enroll first. Otherwise quorate cannot recognise their old shares later, and reports them as typing errors.',
    });
  }
  const { unlisted: _, ...fields } = roster;
  const retired = roster.shares.map(({ holder, x, fingerprint }) => ({
    generation: roster.generation,
    holder,
    x,
    fingerprint,
  }));
  const next: Roster = {
    ...fields,
    generation: roster.generation + 1,
    threshold: options.threshold,
    shares: [...shares],
    previous: [...(roster.previous ?? []), ...retired].slice(-MAX_PREVIOUS_SHARES),
  };
  renderRoster(next);
  return next;
}

/** Returns the roster with these holders' shares marked as proved at `time`, as after a drill. */
export function markSharesVerified(roster: Roster, holders: readonly string[], time: Date): Roster {
  const timestamp = time.toISOString();
  return {
    ...roster,
    shares: roster.shares.map((one) =>
      holders.includes(one.holder) ? { ...one, 'status': 'proved', 'proved-at': timestamp } : one,
    ),
  };
}

/** Reports whether `next` may replace `current`: it must be for the same cluster, and not older. */
export function canReplaceRoster(next: Roster, current: Roster): boolean {
  if (next.cluster !== current.cluster) return false;
  if (next.generation !== current.generation) return next.generation > current.generation;
  return getLastShareVerificationTime(next) >= getLastShareVerificationTime(current);
}

/** Returns the latest verification time of the current shares, in Unix milliseconds; 0 if all are only claimed. */
export function getLastShareVerificationTime({ shares }: Roster): number {
  return Math.max(0, ...shares.map((one) => Date.parse(one['proved-at'] ?? '') || 0));
}

export function findRosterEntryByCustodian(roster: Roster | undefined, holder: string): RosterEntry | undefined {
  return roster?.shares.find((entry) => entry.holder === holder);
}
