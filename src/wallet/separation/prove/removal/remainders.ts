import { defined } from '../../../../core/defined.ts';
import { CAN } from '../../policy/parse.ts';
import { newcomer } from '../logins.ts';
import type { Credential, KnownEntity, World } from '../world.ts';
import type { Link } from './requests.ts';
import type { Route } from './routes.ts';

/** A credential after some of its links were broken. */
export interface Remainder {
  readonly credential: Credential;
  readonly broken: readonly Link[];
}

/**
 * Lists the reduced credentials that may be allowed more than the whole one. All subsets of links would be too many, but
 * a request needs at most two policies, one that allows it and one that adds sudo, and fewer other policies never
 * hinder it. So each such choice is kept while everything else is removed. Single links come first, for short reports.
 */
export function listRemainders(
  world: World,
  credential: Credential,
  routes: readonly Route[],
  canBreak: (link: Link) => boolean,
): readonly Remainder[] {
  const breakable = routes.filter(({ links }) => links.some(canBreak));
  const toPolicies = breakable.filter(({ kind }) => kind === 'token' || kind === 'identity');
  const withSudo = toPolicies.filter(({ id }) =>
    world.policies.get(id)?.rules.some(({ bits }) => (bits & CAN.sudo) !== 0),
  );
  const keptSets = [
    [],
    ...toPolicies.map((route) => [route]),
    ...withSudo.flatMap((sudo) => toPolicies.map((route) => [sudo, route])),
  ];
  const breakAllExcept = (kept: readonly Route[], candidates: readonly Route[]): readonly Link[] => {
    const needed = new Set(kept.flatMap(({ links }) => links.map(({ id }) => id)));
    const broken = new Map<string, Link>();
    for (const { links } of candidates) {
      if (links.some(({ id }) => broken.has(id))) continue;
      const link = links.find((one) => !needed.has(one.id) && canBreak(one));
      if (link !== undefined) broken.set(link.id, link);
    }
    return [...broken.values()];
  };
  const sets = [
    ...breakable.flatMap(({ links }) => links.filter(canBreak).map((link) => [link])),
    // A templated grant needs the entity's values, and a templated deny is dropped without them: both are tried.
    ...[toPolicies, breakable].flatMap((candidates) => keptSets.map((kept) => breakAllExcept(kept, candidates))),
  ];
  const distinct = new Map(sets.map((links) => [links.map(({ id }) => id).join('\n'), links]));
  return [...distinct.values()]
    .filter((broken) => broken.length > 0)
    .map((broken) => ({ broken, credential: breakLinks(credential, routes, broken) }));
}

function breakLinks(credential: Credential, routes: readonly Route[], broken: readonly Link[]): Credential {
  const ids = new Set(broken.map(({ id }) => id));
  const isLost = (kind: Route['kind'], id: string): boolean => {
    const own = routes.filter((route) => route.kind === kind && route.id === id);
    return own.length > 0 && own.every(({ links }) => links.some((link) => ids.has(link.id)));
  };
  const reduceEntity = (known: KnownEntity): KnownEntity => {
    if (credential.role !== undefined && isLost('entity', known.entity.id)) return newcomer(credential.role);
    const groups = known.template.groups.filter(({ id }) => !isLost('group', id));
    const aliases = known.template.aliases.filter(({ id }) => !isLost('alias', id));
    return { ...known, template: { ...known.template, groups, aliases } };
  };
  return {
    ...credential,
    token: credential.token.filter((key) => !isLost('token', key)),
    identity: credential.identity.filter((key) => !isLost('identity', key)),
    ...defined({ entity: credential.entity && reduceEntity(credential.entity) }),
  };
}
