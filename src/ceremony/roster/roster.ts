import * as v from 'valibot';
import { parseYamlDocument, renderYaml } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import { matchesShareFingerprint, type Share } from '../shares/share.ts';
import { type PreviousRosterEntry, type Roster, type RosterEntry, rosterSchema } from './schema.ts';

/** @throws QuorateError `document-invalid` with every fault; `file` is the name that messages use. */
export function parseRoster(text: string, file: string): Roster {
  return parseYamlDocument(text, rosterSchema, { file });
}

/** @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`. */
export async function loadRoster(path: string): Promise<Roster> {
  return parseRoster(await readTextFile(path), path);
}

/**
 * The file's text. The same roster gives the same bytes, in the order of the schema, because people sign them.
 * @throws QuorateError `roster-invalid` when `roster` breaks a rule of the schema.
 */
export function renderRoster(roster: Roster): string {
  const checked = v.safeParse(rosterSchema, roster);
  if (!checked.success) {
    throw new QuorateError('roster-invalid', `invalid roster for ${roster.cluster}: ${checked.issues[0].message}`);
  }
  // The schema gives its members in their order.
  const { cluster, generation, unlisted, previous = [] } = checked.output;
  const left = {
    unlisted: unlisted === 0 ? undefined : unlisted,
    previous: previous.length === 0 ? undefined : previous,
  };
  return renderYaml(
    { ...checked.output, ...left },
    {
      comment:
        `Who holds which share of ${cluster}: generation ${generation}. Nothing here is secret.\n` +
        'fingerprint.sha256 is SHA-256 over the bytes of salt and share:\n' +
        '  printf %s%s "$salt" "$share" | xxd -r -p | sha256sum',
    },
  );
}

type Identity =
  | { readonly kind: 'current'; readonly entry: RosterEntry }
  | { readonly kind: 'old'; readonly entry: PreviousRosterEntry }
  /** `like` holds the listed share with the same x, if one has it: then a typing error is likely. */
  | { readonly kind: 'unknown'; readonly like?: RosterEntry };

/** Whose share this is, by its fingerprint alone. */
export function identifyShare(roster: Roster, share: Share): Identity {
  const entry = roster.shares.find((one) => one.x === share.x && matchesShareFingerprint(share, one.fingerprint));
  if (entry !== undefined) return { kind: 'current', entry };
  // The latest first: a share can be met again only where a roster was put together from copies.
  const old = (roster.previous ?? [])
    .toSorted((a, b) => b.generation - a.generation)
    .find((one) => one.x === share.x && matchesShareFingerprint(share, one.fingerprint));
  if (old !== undefined) return { kind: 'old', entry: old };
  const like = roster.shares.find((one) => one.x === share.x);
  return like === undefined ? { kind: 'unknown' } : { kind: 'unknown', like };
}

/**
 * The roster after a rotation: `shares` are the new ones, and today's join those that are recognised as old.
 * @throws QuorateError `roster-invalid` when today's roster has unlisted shares that nobody would recognise later
 *   and `options.leaveUnlisted` is not set, or when the new shares break a rule.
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
  const { unlisted: _, ...kept } = roster;
  const retired = roster.shares.map(({ holder, x, fingerprint }) => ({
    generation: roster.generation,
    holder,
    x,
    fingerprint,
  }));
  const next: Roster = {
    ...kept,
    generation: roster.generation + 1,
    threshold: options.threshold,
    shares: [...shares],
    previous: [...(roster.previous ?? []), ...retired],
  };
  renderRoster(next);
  return next;
}

/** The same roster with these holders' shares proved at `time` (a drill covered them). */
export function markSharesVerified(roster: Roster, holders: readonly string[], time: Date): Roster {
  const at = time.toISOString();
  return {
    ...roster,
    shares: roster.shares.map((one) =>
      holders.includes(one.holder) ? { ...one, 'status': 'proved', 'proved-at': at } : one,
    ),
  };
}

/** Whether a roster that a ceremony has made may take the place of one that is there: it is of the same cluster, and not older. */
export function canReplaceRoster(next: Roster, there: Roster): boolean {
  if (next.cluster !== there.cluster) return false;
  if (next.generation !== there.generation) return next.generation > there.generation;
  return getLastShareVerificationTime(next) >= getLastShareVerificationTime(there);
}

/** Returns when a share was last proved, in milliseconds since 1970. */
export function getLastShareVerificationTime({ shares }: Roster): number {
  return Math.max(0, ...shares.map((one) => Date.parse(one['proved-at'] ?? '') || 0));
}
