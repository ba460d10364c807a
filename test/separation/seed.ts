import { ENTRY, type MadeUpCluster, type MadeUpWorld, rule } from './synthetic-cluster.ts';

/** Where a node keeps its share. */
export interface Place {
  readonly cluster: MadeUpCluster;
  /** `mpc-team/`, empty for the root. */
  readonly namespace: string;
  readonly node: string;
  /** The name and mount of the node's own login. */
  readonly login: { readonly mount: string; readonly role: string };
}

export const placesOf = ({ clusters, nodes }: MadeUpWorld): Place[] =>
  nodes.map(({ namespace, name, login }, at) => ({ cluster: clusters[at]!, namespace, node: name, login: login! }));

/** Gives somebody a way to a node's share. What they get is `reads` or `harms`; `by` stands in the way that is found. */
export interface Seed {
  readonly what: string;
  readonly gives: 'reads' | 'harms';
  readonly by: string;
  readonly plant: (place: Place, who: string) => void;
  /** It plants logins that nobody has used yet, which are nobody's that another seed plants. */
  readonly isNobody?: true;
}

export const shares = (namespace: string): string => `${namespace}mpc/data/${ENTRY}`;

/** A policy of the root that the person has by the login. */
export function give({ cluster }: Place, who: string, ...rules: readonly string[]): void {
  const name = cluster.policy(cluster.id('planted'), rules.join(''));
  cluster.person(who, [name]);
}

/** A policy inside the namespace of the share that nobody has but by a step. */
export function loose({ cluster, namespace }: Place): string {
  return cluster.policy(cluster.id('loose'), rule(`mpc/data/${ENTRY}`, 'read'), namespace);
}

export const reading = (what: string, by: string, plant: Seed['plant']): Seed => ({ what, gives: 'reads', by, plant });

/** By one rule, for a path below the namespace of the share. */
type ByRule = (what: string, by: string, path: string, ...words: readonly string[]) => Seed;
export const readingBy: ByRule = (what, by, path, ...words) =>
  reading(what, by, (at, who) => {
    give(at, who, rule(at.namespace + path, ...words));
  });
export const harmingBy: ByRule = (...one) => ({ ...readingBy(...one), gives: 'harms' });
/** Where that rule leads to a policy which nobody has. */
export const takingBy: ByRule = (what, by, path, ...words) =>
  reading(what, by, (at, who) => {
    loose(at);
    give(at, who, rule(at.namespace + path, ...words));
  });
