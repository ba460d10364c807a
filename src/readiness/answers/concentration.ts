import type { Facts } from '../facts/facts.ts';
import type { People } from './people.ts';
import type { Quorum } from './quorum.ts';
import { buildSealQuorum } from './seal-quorum.ts';
import { buildBackupQuorums } from './wallet.ts';

/** One person's weight in all quorums of an installation. */
export interface PersonReport {
  readonly name: string;
  /** The quorums in which the person holds a share or a backup piece. */
  readonly holds: readonly string[];
  readonly reachesAlone: readonly string[];
  readonly reachesWithOne: readonly { readonly quorum: string; readonly partners: readonly string[] }[];
  /** The quorums that cannot be reached without this person. */
  readonly blocks: readonly string[];
}

/** Starts the name of a wallet's key, which people reach by decrypting a threshold of its nodes' backups. */
export const WALLET_KEY_PREFIX = 'the key of the wallet ';

/** A target that people reach by opening `needed` of its quorums. */
interface Target {
  readonly name: string;
  readonly quorums: readonly Quorum[];
  readonly needed: number;
}

/** Counts people across all seals and backups. A person who has left still counts towards an attack, but not for a recovery. */
export function countPeople(facts: Facts, people: People): readonly PersonReport[] {
  const wallets = facts.wallets.map((wallet) => ({
    name: wallet.name,
    quorums: [...buildBackupQuorums(facts, people, wallet).values()],
  }));
  const quorums = [
    ...facts.clusters.flatMap(({ name, seals }) =>
      seals.flatMap((seal) => buildSealQuorum(facts, people, name, seal) ?? []),
    ),
    ...wallets.flatMap((wallet) => wallet.quorums),
  ];
  const targets: readonly Target[] = [
    ...quorums.map((quorum) => ({ name: quorum.name, quorums: [quorum], needed: 1 })),
    ...wallets.map(({ name, quorums: backups }) => ({
      name: `${WALLET_KEY_PREFIX}${name}`,
      quorums: backups,
      needed: facts.config.wallets[name]?.threshold ?? Infinity,
    })),
  ];
  const names = new Map(
    quorums
      .flatMap(({ members }) => members)
      .toReversed()
      .map(({ person, name }) => [person, name]),
  );
  const reports = [...names].map(([person, name]): PersonReport => {
    const own = quorums.filter(({ members }) => members.some((member) => member.person === person));
    const ownTargets = targets.filter((target) => target.quorums.some((quorum) => own.includes(quorum)));
    const alone = ownTargets.filter((target) => isReachedBy(target, [person]));
    const reachesWithOne = ownTargets
      .filter((target) => !alone.includes(target))
      .map((target) => {
        const others = new Set(target.quorums.flatMap(({ members }) => members.map((member) => member.person)));
        const partners = [...others].filter(
          (other) => isReachedBy(target, [person, other]) && !isReachedBy(target, [other]),
        );
        return { quorum: target.name, partners: partners.map((other) => names.get(other) ?? other) };
      })
      .filter(({ partners }) => partners.length > 0);
    const blocks = own.filter(
      (quorum) => countAvailable(quorum) >= quorum.threshold && countAvailable(quorum, person) < quorum.threshold,
    );
    const listNames = (list: readonly { readonly name: string }[]): string[] => list.map((one) => one.name);
    return { name, holds: listNames(own), reachesAlone: listNames(alone), reachesWithOne, blocks: listNames(blocks) };
  });
  return reports.toSorted((one, other) => one.name.localeCompare(other.name, 'en'));
}

function isReachedBy({ quorums, needed }: Target, persons: readonly string[]): boolean {
  const opened = quorums.filter(
    ({ members, threshold }) => members.filter(({ person }) => persons.includes(person)).length >= threshold,
  );
  return opened.length >= needed;
}

const countAvailable = ({ members, unlisted }: Quorum, absent?: string): number =>
  unlisted + members.filter(({ person, isGone }) => !isGone && person !== absent).length;
