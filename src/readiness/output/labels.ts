import type { Loss } from '../../config/readiness.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { PersonReport } from '../answers/concentration.ts';
import { isOpenGap, type LossAnswer, type ReadinessReport } from '../report.ts';

/* The wording that the terminal and the page share. */

export const LOSS_DESCRIPTIONS: Readonly<Record<Loss, string>> = {
  custodian: 'any one custodian',
  administrator: 'the administrator with their laptop',
  server: 'a server',
  cluster: 'a whole cluster',
  seal: "the seal's HSM or key service",
  node: 'a wallet node',
  region: 'a region',
};

export const LOSS_COLUMNS: Readonly<Record<Loss, string>> = {
  custodian: 'custodian',
  administrator: 'admin',
  server: 'server',
  cluster: 'cluster',
  seal: 'seal',
  node: 'node',
  region: 'region',
};

export const ACCEPTED_MARK = '*';

export function formatVerdict({ survives, accepted }: LossAnswer): string {
  if (accepted !== undefined) return `${survives}${ACCEPTED_MARK}`;
  return { 'yes': 'yes', 'no': 'NO', 'unknown': 'unknown', 'not applicable': '-' }[survives];
}

export function summariseReport({ subjects, departures, ready }: ReadinessReport): string {
  const answers = subjects
    .flatMap((subject) => subject.answers)
    .filter(({ survives }) => survives !== 'not applicable');
  const count = (predicate: (answer: LossAnswer) => boolean): number => answers.filter(predicate).length;
  const counts = {
    yes: count(({ survives }) => survives === 'yes'),
    no: count((answer) => isOpenGap(answer) && answer.survives === 'no'),
    unknown: count((answer) => isOpenGap(answer) && answer.survives === 'unknown'),
    accepted: count(({ accepted }) => accepted !== undefined),
  };
  const open = departures.filter(({ holdings }) => holdings.length > 0).length;
  const parts = [
    ...Object.entries(counts).flatMap(([label, number]) => (number === 0 ? [] : `${number} ${label}`)),
    ...(open === 0 ? [] : [formatCount(open, 'unfinished departure', 'unfinished departures')]),
  ];
  return `${ready ? 'Ready' : 'Not ready'}: ${parts.join(', ')}.`;
}

export const describePartners = ({ quorum, partners }: PersonReport['reachesWithOne'][number]): string =>
  `${quorum}, with ${partners.join(' or ')}`;
