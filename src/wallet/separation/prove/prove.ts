import { QuorateError } from '../../../core/errors.ts';
import { checkCustodians } from '../custodians/check.ts';
import { findRosterDoubts } from '../custodians/roster-doubts.ts';
import type { SeparationExport } from '../model.ts';
import type { Topology, TopologyWallet } from '../topology.ts';
import { Evaluator, type Probe } from './evaluator.ts';
import { authorityDoubts, readDoubts } from './doubts.ts';
import type { Breach, Change, Doubt, Note, Proof, Row } from './findings.ts';
import { judge, rowOf } from './judge.ts';
import { People, type Person, type Reaching } from './people.ts';
import { principalsOf, sudoPaths } from './principals.ts';
import { Reach, type Way } from './reach.ts';
import { indexEditors } from './removal/editors.ts';
import { targetsOf } from './targets.ts';
import { whomOfEntity, whomOfNames } from './who.ts';
import { World } from './world.ts';

export interface ProveOptions {
  /** Told every question that was put to a set of policies, for the second engine. */
  readonly onProbe?: (world: World, probe: Probe) => void;
  /** Proves it as if this had been done. */
  readonly after?: Change;
}

/**
 * Joins the exports with where the shares are, and finds everybody who reaches too many of them. Whatever could not be
 * read, or not be understood, is a doubt, with which nothing is proved.
 * @throws QuorateError `usage` for two exports of one cluster, and when no wallet is described.
 */
export function prove(topology: Topology, exports: readonly SeparationExport[], options: ProveOptions = {}): Proof {
  if (topology.wallets.length === 0) {
    throw new QuorateError('usage', 'quorate.yaml has no wallet to check', {
      hint: 'Define the wallets and their nodes in quorate.yaml.',
    });
  }
  const { after } = options;
  const worlds = worldsOf(exports, after);
  const doubts: Doubt[] = [...readDoubts(topology, worlds)];
  const notes: Note[] = [];
  const all: Reaching[] = [];
  for (const [cluster, world] of worlds) {
    const { onProbe } = options;
    const evaluator = new Evaluator(
      world,
      targetsOf(world, topology),
      onProbe === undefined
        ? undefined
        : (probe) => {
            onProbe(world, probe);
          },
    );
    // Many can do the same: what that leads to is followed once.
    const followed = new Map<string, readonly Way[]>();
    const principals = principalsOf(world, evaluator, topology).filter(
      ({ name }) => after?.cluster !== cluster || after.principal !== name,
    );
    const findEditors = indexEditors(principals, evaluator);
    for (const principal of principals) {
      const credentials = principal.credentials.filter((one) => evaluator.leads(one));
      const editors = findEditors(principal);
      const key = [credentials.map((one) => evaluator.searchKey(one)), editors.map((one) => evaluator.keyOf(one))]
        .map((keys) => keys.sort().join('|'))
        .join('\n');
      const ways = followed.get(key) ?? new Reach(world, evaluator, topology).from(credentials, editors);
      followed.set(key, ways);
      all.push({ principal, ways });
    }
    notes.push(
      ...holders(
        world,
        all.filter((one) => one.principal.cluster === cluster),
      ),
    );
  }
  doubts.push(...authorityDoubts(all, worlds));
  const known = [...worlds.values()].flatMap((world) => world.entities().map((entity) => whomOfEntity(world, entity)));
  const people = new People(all, [...known, ...(topology.people ?? []).map(whomOfNames)]);
  const judged = topology.wallets.map((wallet) => judge(wallet, people));
  if (judged.some(({ isWhole }) => !isWhole)) doubts.push(TOO_MANY);
  const found = judged.flatMap(({ breaches: some }) => some);
  const custody = checkCustodians(topology, worlds, people.each(), known);
  doubts.push(...findRosterDoubts(topology, worlds));
  notes.push(...custody.notes);
  const breaches = [
    ...sharedClusters(topology, worlds, notes),
    ...found.map(({ breach }) => breach),
    ...custody.breaches,
  ];
  const accused = new Set(found.flatMap(({ person: { parts } }) => parts));
  notes.push(...topology.wallets.flatMap((wallet) => byNameAlone(wallet, people, accused)));
  for (const { name, threshold, nodes } of topology.wallets) {
    if (threshold < nodes.length) continue;
    notes.push({
      code: 'no-spare',
      what: `${name} has no spare node: destroying one share can stop it from signing`,
    });
  }
  return {
    breaches,
    doubts,
    notes,
    rows: rowsOf(
      topology,
      people,
      found.map(({ person }) => person),
    ),
    custodians: custody.custodians,
    smallestSets: custody.smallestSets,
    principals: all.length,
  };
}

/** People who could make up the key if two of their names were one person's: that is in no export. */
function byNameAlone(
  { name, threshold }: TopologyWallet,
  people: People,
  accused: ReadonlySet<Reaching>,
): readonly Note[] {
  const readers = people.each().flatMap(({ name: who, parts }) => {
    const own = parts.filter(({ principal: { whom } }) => whom.names !== undefined && whom.kinds.includes('person'));
    const ways = own.flatMap((part) => part.ways).filter(({ node, power }) => node.wallet === name && power === 'read');
    if (ways.length === 0 || parts.some((part) => accused.has(part))) return [];
    return [{ who, nodes: ways.map(({ node }) => node.node) }];
  });
  if (new Set(readers.flatMap(({ nodes }) => nodes)).size < threshold) return [];
  const names = readers.slice(0, MOST_NAMES).map(({ who }) => who);
  const more = readers.length > MOST_NAMES ? ` and ${readers.length - MOST_NAMES} more` : '';
  const what = `${names.join(', ')}${more} are assumed to be different people, because their names differ. If one person has several names, list them under people in quorate.yaml`;
  return [{ code: 'names-differ', what }];
}

const MOST_NAMES = 20;

const TOO_MANY: Doubt = {
  code: 'logins-uncertain',
  cluster: '',
  what: 'cannot check all combinations: too many roles and users could belong to the same person',
  mend: 'Bind roles to specific subjects, so that it is clear who can log in.',
};

function worldsOf(exports: readonly SeparationExport[], after?: Change): ReadonlyMap<string, World> {
  const worlds = new Map<string, World>();
  for (const one of exports) {
    if (worlds.has(one.cluster)) {
      throw new QuorateError('usage', `there are two exports of ${one.cluster}`, {
        hint: 'Specify only the latest export of each cluster.',
      });
    }
    worlds.set(one.cluster, new World(one, after?.cluster === one.cluster ? after.rule : undefined));
  }
  return worlds;
}

function holders(world: World, all: readonly Reaching[]): readonly Note[] {
  const { cluster } = world.export;
  return all.flatMap(({ principal }): readonly Note[] => {
    if (principal.kind === 'root') return [{ code: 'root-token', cluster, what: principal.name }];
    const paths = sudoPaths(world, principal);
    if (paths.length === 0) return [];
    return [{ code: 'sudo', cluster, what: `${principal.name}: ${[...new Set(paths)].join(', ')}` }];
  });
}

/** Two nodes of a wallet behind one root. Two names for one cluster are found by its id. */
function sharedClusters({ wallets }: Topology, worlds: ReadonlyMap<string, World>, notes: Note[]): readonly Breach[] {
  return wallets.flatMap(({ name: wallet, nodes, acceptSharedRoot }) => {
    const groups = Map.groupBy(nodes, ({ cluster }) => worlds.get(cluster)?.export.clusterId ?? cluster);
    return [...groups.values()].flatMap((shared): readonly Breach[] => {
      const [first] = shared;
      if (first === undefined || shared.length < 2) return [];
      const names = shared.map(({ name }) => name).join(' and ');
      const what = `${names} of ${wallet} store their shares on the same cluster, where a root token can read them all`;
      if (acceptSharedRoot) {
        notes.push({ code: 'shared-root-accepted', cluster: first.cluster, what });
        return [];
      }
      const refs = shared.map(({ name }) => ({ wallet, node: name }));
      const mend = 'Give each node its own cluster, or set accept-shared-root: true.';
      return [{ code: 'shared-cluster', wallet, who: `root of ${first.cluster}`, what, nodes: refs, ways: [], mend }];
    });
  });
}

function rowsOf({ wallets }: Topology, people: People, guilty: readonly Person[]): readonly Row[] {
  const shown = new Map(guilty.map((person) => [person.name, person]));
  const accused = new Set(guilty.flatMap(({ parts }) => parts));
  const others = people.each().filter(({ parts }) => !parts.every((part) => accused.has(part)));
  const rows = [
    ...[...shown.values()].map((person) => rowOf(wallets, person, true)),
    ...others.map((person) => rowOf(wallets, person, false)),
  ];
  return rows.sort(
    (a, b) => Number(b.breach) - Number(a.breach) || b.reach.length - a.reach.length || (a.who < b.who ? -1 : 1),
  );
}
