import { type AcceptedRisk, type Departure, type Loss, LOSSES } from '../config/readiness.ts';
import { type Answer, answerNo, isGap } from './answers/answer.ts';
import { assessCluster } from './answers/cluster.ts';
import { countPeople, type PersonReport } from './answers/concentration.ts';
import { type KeyEntry, listKeys } from './answers/inventory.ts';
import { People } from './answers/people.ts';
import { assessWallet } from './answers/wallet.ts';
import { type Expiry, type Facts, isUnreadable } from './facts/facts.ts';
import type { Holding } from './offboarding/holding.ts';
import { describeDeparture, listHoldings } from './offboarding/holdings.ts';

const DAY_MS = 86_400_000;

/** The result of `quorate readiness`, as its JSON output has it. */
export interface ReadinessReport {
  readonly time: string;
  /** False if an answer is no or unknown and not accepted, or if a departure has holdings. */
  readonly ready: boolean;
  readonly subjects: readonly SubjectReport[];
  readonly departures: readonly DepartureReport[];
  readonly people: readonly PersonReport[];
  /** Earliest first. */
  readonly expiries: readonly (Expiry & { readonly soon: boolean })[];
  readonly keys: readonly KeyEntry[];
  readonly unchecked: readonly string[];
}

export interface SubjectReport {
  readonly kind: 'cluster' | 'wallet';
  readonly name: string;
  readonly answers: readonly LossAnswer[];
}

export interface LossAnswer extends Answer {
  readonly loss: Loss;
  /** For a no or an unknown: the entry of `readiness.accept` that applies. */
  readonly accepted?: Pick<AcceptedRisk, 'reason' | 'until'>;
}

export interface DepartureReport extends Pick<Departure, 'kind' | 'name' | 'time'> {
  readonly holdings: readonly Holding[];
}

export const isOpenGap = (answer: LossAnswer): boolean => isGap(answer) && answer.accepted === undefined;

export function buildReadinessReport(facts: Facts): ReadinessReport {
  const { config, policy } = facts;
  const people = new People(facts);
  const departures = config.readiness.departures.map((departure) => {
    const { kind, name, time } = departure;
    return { kind, name, time, holdings: listHoldings(facts, people, departure) };
  });
  const clusters = new Map(facts.clusters.map((cluster) => [cluster.name, assessCluster(facts, people, cluster)]));
  const describeSubject = (
    kind: SubjectReport['kind'],
    name: string,
    losses: Readonly<Record<Loss, Answer>>,
  ): SubjectReport => ({
    kind,
    name,
    answers: LOSSES.map((loss) => {
      const exposure = findExposure(departures, { kind, name, loss });
      if (exposure !== undefined) return { loss, ...exposure };
      const risk = config.readiness.accept.find(
        (one) => one[kind] === name && one.loss === loss && !hasLapsed(one, policy.now),
      );
      const answer = losses[loss];
      return {
        loss,
        ...answer,
        ...(risk !== undefined && isGap(answer) && { accepted: { reason: risk.reason, until: risk.until } }),
      };
    }),
  });
  const subjects = [
    ...[...clusters].map(([name, { losses }]) => describeSubject('cluster', name, losses)),
    ...facts.wallets.map((wallet) =>
      describeSubject('wallet', wallet.name, assessWallet(facts, people, wallet, clusters)),
    ),
  ];
  const answers = subjects.flatMap((subject) => subject.answers);
  return {
    time: policy.now.toISOString(),
    ready: !answers.some(isOpenGap) && departures.every(({ holdings }) => holdings.length === 0),
    subjects,
    departures,
    people: countPeople(facts, people),
    expiries: listExpiries(facts, answers),
    keys: listKeys(facts),
    unchecked: [...listStoppedPeers(facts), ...facts.unchecked],
  };
}

/** A cluster that is down can still be restorable, so its answers alone would not show the outage. */
function listStoppedPeers({ clusters }: Facts): readonly string[] {
  return clusters.flatMap(({ name, live }) => {
    const stopped = isUnreadable(live) ? [] : live.peers.filter(({ isServing }) => !isServing);
    return stopped.length === 0
      ? []
      : `Servers of ${name} are sealed or unreachable, and count as lost: ${stopped.map((peer) => peer.name).join(', ')}. Run quorate status --cluster ${name}.`;
  });
}

const hasLapsed = ({ until }: AcceptedRisk, now: Date): boolean =>
  until !== undefined && Date.parse(until) + DAY_MS <= now.getTime();

/** Returns no while a departure's holding affects this answer. An accepted risk does not cover a later departure. */
function findExposure(
  departures: readonly DepartureReport[],
  { kind, name, loss }: NonNullable<Holding['affects']>,
): Answer | undefined {
  for (const departure of departures) {
    const holding = departure.holdings.find(
      ({ affects }) => affects?.kind === kind && affects.name === name && affects.loss === loss,
    );
    if (holding !== undefined)
      return answerNo(`${describeDeparture(departure)}; still usable: ${holding.description}`, holding.next);
  }
  return undefined;
}

function listExpiries({ expiries, config, policy }: Facts, answers: readonly Answer[]): ReadinessReport['expiries'] {
  const evidence = new Map(answers.flatMap((answer) => answer.evidence).map((one) => [one.description, one]));
  const warningMs = config.readiness['expiry-warning-days'] * DAY_MS;
  const isSoon = (time: string, leadMs: number): boolean => Date.parse(time) - policy.now.getTime() <= leadMs;
  return [
    ...expiries.map((expiry) => ({ ...expiry, soon: isSoon(expiry.time, warningMs) })),
    ...[...evidence.values()].flatMap(({ description, time, expires }) =>
      expires === undefined
        ? []
        : // Evidence that a job renews, such as a snapshot, would otherwise always be about to expire.
          [
            {
              kind: 'evidence',
              name: description,
              time: expires,
              soon: isSoon(expires, Math.min(warningMs, (Date.parse(expires) - Date.parse(time)) / 4)),
            } as const,
          ],
    ),
  ].toSorted((one, other) => one.time.localeCompare(other.time) || one.name.localeCompare(other.name, 'en'));
}
