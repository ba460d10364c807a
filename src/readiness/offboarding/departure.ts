import type { Departure } from '../../config/readiness.ts';
import { appendYaml, hasYamlEntry } from '../../core/documents/edit-yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import type { People } from '../answers/people.ts';
import { type Facts, getNodeReading, isUnreadable, type WalletFacts } from '../facts/facts.ts';
import { renderReplaceCeremonyLoginScript } from '../../recovery-kit/replace-login-script.ts';

export interface DepartureRequest extends Pick<Departure, 'kind' | 'name'> {
  /** The person had the ceremony credentials of every cluster, whatever the records say. */
  readonly isAdministrator: boolean;
}

/**
 * Describes all that is exposed now, so that later runs can tell when each part has been replaced.
 * @throws QuorateError `usage` for an unknown name; `not-ready` if the epoch of an affected wallet is unknown.
 */
export function createDeparture(facts: Facts, people: People, request: DepartureRequest): Departure {
  const { kind, name } = request;
  const exposed = kind === 'node' ? findNodeExposure(facts, name) : findPersonExposure(facts, people, request);
  return { kind, name, time: facts.policy.now.toISOString(), ...exposed };
}

type Exposure = Pick<Departure, 'keys' | 'generations' | 'epochs' | 'logins'>;

function findNodeExposure({ config, wallets }: Facts, node: string): Exposure {
  const own = wallets.filter(({ name }) => Object.hasOwn(config.wallets[name]?.nodes ?? {}, node));
  if (own.length === 0) {
    const names = new Set(Object.values(config.wallets).flatMap(({ nodes }) => Object.keys(nodes)));
    throw new QuorateError('usage', 'no wallet in quorate.yaml has a node with that name', {
      hint: `Nodes: ${[...names].join(', ') || 'none'}.`,
    });
  }
  const keys = new Set(own.flatMap(({ name }) => config.wallets[name]?.nodes[node]?.['signing-key'] ?? []));
  return {
    keys: [...keys],
    generations: {},
    epochs: Object.fromEntries(own.map((wallet) => [wallet.name, requireEpoch(wallet, node)])),
    logins: [],
  };
}

function findPersonExposure(facts: Facts, people: People, { name, isAdministrator }: DepartureRequest): Exposure {
  const isThem = (other: string): boolean => people.isSame(name, other);
  const entries = people.entries.filter((entry) => isThem(entry.name));
  const signerKeys = [...facts.signers.values()]
    .flatMap((list) => (isUnreadable(list) ? [] : list))
    .filter(({ principals }) => principals.some(isThem))
    .map(({ fingerprint }) => fingerprint);
  if (entries.length + signerKeys.length === 0 && !isAdministrator) {
    const known = [...new Set(people.entries.map((entry) => entry.name))].sort();
    throw new QuorateError('usage', 'no roster, backup, record or allowed signers file has a person with that name', {
      hint: `Known people: ${known.slice(0, 50).join(', ') || 'none'}. For an administrator who is not among them, add --administrator.`,
    });
  }
  const generations = facts.clusters
    .flatMap(({ seals }) => seals)
    .flatMap(({ name: seal, roster }) => {
      if (isUnreadable(roster))
        throw new QuorateError('file-invalid', `cannot tell who holds the shares of ${seal}: ${roster.problem}`, {
          hint: 'Restore the roster, and run this command again.',
        });
      const held = [
        ...(roster?.shares.map(({ holder }) => ({ holder, generation: roster.generation })) ?? []),
        ...(roster?.previous ?? []),
      ].filter(({ holder }) => isThem(holder));
      return held.length === 0 ? [] : [[seal, Math.max(...held.map(({ generation }) => generation))] as const];
    });
  const epochs = facts.wallets.flatMap((wallet) =>
    Object.entries(facts.config.wallets[wallet.name]?.nodes ?? {})
      .filter(([node, { backup }]) =>
        [
          ...(backup?.custodians ?? []),
          ...wallet.backups.filter((one) => one.node === node).flatMap(({ custodians }) => custodians),
        ].some((one) => isThem(one.name)),
      )
      .map(
        ([node, { backup }]) =>
          [
            `${wallet.name}/${node}`,
            backup?.custodians.some((one) => isThem(one.name)) === true ? requireEpoch(wallet, node) : 0,
          ] as const,
      ),
  );
  const logins = Object.entries(facts.config.clusters)
    .filter(([cluster]) => isAdministrator || people.listAdministrators(cluster).some(isThem))
    .filter(([cluster]) => renderReplaceCeremonyLoginScript(facts.config, cluster) !== undefined)
    .map(([cluster]) => cluster);
  // A key in an old record may belong to a successor by now.
  const othersKeys = new Set(people.holders.filter((entry) => !isThem(entry.name)).flatMap(({ keys }) => keys));
  const keys = new Set(
    [...entries.flatMap((entry) => entry.keys), ...signerKeys].filter((key) => !othersKeys.has(key)),
  );
  return { keys: [...keys], generations: Object.fromEntries(generations), epochs: Object.fromEntries(epochs), logins };
}

function requireEpoch(wallet: WalletFacts, node: string): number {
  const { name } = wallet;
  const state = getNodeReading(wallet, node);
  if (!isUnreadable(state)) return state.current.epoch;
  if (state.isEmpty === true) return 0;
  throw new QuorateError('not-ready', `cannot tell which epoch of ${name} is exposed: ${state.problem}`, {
    hint: `Run quorate shares status ${name}, fix its errors, and run this command again.`,
  });
}

/** Returns the text of quorate.yaml with a departure added. Existing lines and comments are kept. */
export function appendDeparture(text: string, departure: Departure): string {
  const entry = Object.fromEntries(Object.entries(departure).filter(([, value]) => Object.keys(value).length > 0));
  if (hasYamlEntry(text, ['readiness', 'departures'])) return appendYaml(text, ['readiness', 'departures'], [entry]);
  if (hasYamlEntry(text, ['readiness'])) return appendYaml(text, ['readiness'], { departures: [entry] });
  return appendYaml(text, [], { readiness: { departures: [entry] } });
}
