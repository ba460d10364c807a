import { relative } from 'node:path';
import type { Departure } from '../../config/readiness.ts';
import type { Roster, RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';
import { renderYaml } from '../../core/documents/yaml.ts';
import { renderReplaceCeremonyLoginScript } from '../../recovery-kit/replace-login-script.ts';
import type { People } from '../answers/people.ts';
import { getRotationKind } from '../answers/seal-quorum.ts';
import { type Facts, isUnreadable } from '../facts/facts.ts';
import { isShareExposed } from './exposure.ts';
import { getLoginScriptPath, getRotationScriptPath } from './script-paths.ts';

export interface ReplacementScript {
  readonly path: string;
  readonly text: string;
  /** The edits that the script needs, or should get, before it runs. */
  readonly edits: readonly string[];
}

/** Renders the ceremony scripts that replace a departure's shares and ceremony credentials. */
export function renderReplacementScripts(
  facts: Facts,
  people: People,
  departure: Departure,
): readonly ReplacementScript[] {
  const { config } = facts;
  const logins = departure.logins.flatMap((cluster) => {
    const text = renderReplaceCeremonyLoginScript(config, cluster);
    return text === undefined ? [] : [{ path: getLoginScriptPath(config, departure, cluster), text, edits: [] }];
  });
  const rotations = facts.clusters.flatMap(({ name: cluster, seals }) =>
    seals.flatMap(({ name, namespace, roster }) => {
      if (roster === undefined || isUnreadable(roster)) return [];
      const isExposedBy = (one: Departure, entry: RosterEntry): boolean =>
        isShareExposed(one, people, name, roster, entry);
      if (!roster.shares.some((entry) => isExposedBy(departure, entry))) return [];
      // One rotation settles all open departures.
      const remaining = roster.shares.filter(
        (entry) => !config.readiness.departures.some((one) => isExposedBy(one, entry)),
      );
      const edits = [
        ...(departure.kind === 'laptop'
          ? [`To keep ${departure.name} as a custodian, add their new keys from quorate custodian init.`]
          : []),
        ...listEdits(facts, roster, remaining),
      ];
      const script = {
        ceremony: getRotationKind(roster),
        title: `New shares of ${name} after a departure`.slice(0, 200),
        cluster,
        namespace,
        shares: remaining.length,
        threshold: roster.threshold,
        custodians: remaining.map((entry) => describeCustodian(facts, entry)),
      };
      const comment = [
        'Issues new shares to the remaining custodians. To add a successor, or a custodian with a new key,',
        'add an entry under custodians and raise shares.',
        ...edits,
      ].join('\n');
      return { path: getRotationScriptPath(config, departure, name), text: renderYaml(script, { comment }), edits };
    }),
  );
  return [...logins, ...rotations];
}

function describeCustodian({ config, keyFiles }: Facts, { holder, pgp, ssh }: RosterEntry): object {
  const found = keyFiles.get(pgp ?? '');
  const file = found === undefined ? `keys/${slugifyPersonName(holder)}.asc` : relative(config.folder, found);
  return { name: holder, pgp: { file, fingerprint: pgp ?? 'FINGERPRINT' }, ssh: ssh && { fingerprint: ssh } };
}

function listEdits(
  { keyFiles }: Facts,
  { threshold, unlisted = 0 }: Roster,
  remaining: readonly RosterEntry[],
): readonly string[] {
  const withoutKey = remaining.filter(({ pgp }) => !keyFiles.has(pgp ?? '')).map(({ holder }) => holder);
  return [
    ...(remaining.length > threshold
      ? []
      : [`Add a custodian: ${remaining.length} remain, and the threshold is ${threshold}.`]),
    ...(withoutKey.length === 0 ? [] : [`Add the OpenPGP keys of ${withoutKey.join(', ')}.`]),
    ...(unlisted === 0
      ? []
      : [`Add the custodians who are not in the roster (${unlisted}), or they get no new share.`]),
  ];
}
