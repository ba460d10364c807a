import type { Departure } from '../../config/readiness.ts';
import type { Facts } from '../facts/facts.ts';
import type { People } from '../answers/people.ts';
import { listNodeHoldings } from './node-holdings.ts';
import { listPersonHoldings } from './person-holdings.ts';
import type { Holding } from './holding.ts';

export const listHoldings = (facts: Facts, people: People, departure: Departure): readonly Holding[] =>
  departure.kind === 'node' ? listNodeHoldings(facts, departure) : listPersonHoldings(facts, people, departure);

export function describeDeparture({ kind, name }: Pick<Departure, 'kind' | 'name'>): string {
  return {
    person: `${name} has left`,
    laptop: `the laptop of ${name} is lost`,
    node: `the machine of the node ${name} is lost`,
  }[kind];
}

/** Lists the places in which quorate cannot look, each as an instruction. */
export function listUncheckedHoldings({ config }: Facts, { kind, name, epochs }: Departure): readonly string[] {
  if (kind === 'node') {
    const nodes = Object.keys(epochs).flatMap((wallet) => config.wallets[wallet]?.nodes[name] ?? []);
    return [
      "Revoke the machine's Vault tokens, or wait until they expire.",
      ...(nodes.some(({ role, auth }) => (role ?? auth)?.method !== 'approle')
        ? ["Revoke the machine's certificate, JWT or service account."]
        : []),
      ...(nodes.some((node) => node['tls-root'] !== undefined)
        ? ["Replace the node's tls-root: quorate node tls WALLET --root."]
        : []),
      "Remove the machine's access to the backup folders.",
    ];
  }
  const withoutSnapshots = Object.entries(config.clusters)
    .filter(([, { snapshots = [] }]) => snapshots.length === 0)
    .map(([cluster]) => cluster);
  const withoutRoster = Object.entries(config.clusters)
    .filter(([, { roster }]) => roster === undefined)
    .map(([cluster]) => cluster);
  return [
    'Revoke their own Vault logins and tokens, and their API keys: quorate access key list.',
    'If they handled the SecretID of a backup machine, replace it: quorate help snapshot setup.',
    'End manually issued tickets of unfinished ceremonies: quorate custodian ticket RECORD --end.',
    'Delete old snapshots and backups in folders that this machine cannot read, and in other storage.',
    ...(withoutRoster.length === 0
      ? []
      : [`Find out whether they hold a share of ${withoutRoster.join(', ')}: quorate.yaml names no roster.`]),
    ...(withoutSnapshots.length === 0
      ? []
      : [`Find the snapshots of ${withoutSnapshots.join(', ')}: quorate.yaml names no folder.`]),
    ...(config.readiness.signers.length === 0
      ? ['End their entries in allowed signers files: quorate.yaml names none under readiness.signers.']
      : []),
  ];
}
