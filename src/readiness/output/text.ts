import { LOSSES } from '../../config/readiness.ts';
import { formatTable, formatUtcMinute, wrapWithHangingIndent } from '../../core/text-layout.ts';
import { isGap } from '../answers/answer.ts';
import type { Holding } from '../offboarding/holding.ts';
import { describeDeparture } from '../offboarding/holdings.ts';
import { isOpenGap, type LossAnswer, type ReadinessReport } from '../report.ts';
import { ACCEPTED_MARK, describePartners, formatVerdict, LOSS_COLUMNS, summariseReport } from './labels.ts';
import { WALLET_KEY_PREFIX } from '../answers/concentration.ts';

type Colours = Readonly<Record<'good' | 'bad' | 'warn' | 'dim' | 'strong', (text: string) => string>>;

/**
 * Formats the report for a terminal.
 * @param isDetailed also shows the evidence for each yes, and the pairs of people who reach a threshold.
 */
export function formatReadinessReport(report: ReadinessReport, paint: Colours, isDetailed: boolean): readonly string[] {
  const colour = (answer: LossAnswer): string => {
    const style = !isGap(answer)
      ? answer.survives === 'yes'
        ? paint.good
        : paint.dim
      : isOpenGap(answer) && answer.survives === 'no'
        ? paint.bad
        : paint.warn;
    return style(formatVerdict(answer));
  };
  const section = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : ['', paint.strong(title), ...lines];
  const hasAcceptedRisk = report.subjects.some(({ answers }) => answers.some(({ accepted }) => accepted !== undefined));
  return [
    'Would it survive the loss of one:',
    ...formatTable(
      report.subjects.map(({ name, answers }) => [name, ...answers.map(colour)]),
      ['', ...LOSSES.map((loss) => LOSS_COLUMNS[loss])],
      '  ',
    ),
    ...(hasAcceptedRisk ? [`${ACCEPTED_MARK} accepted in quorate.yaml`] : []),
    ...report.subjects.flatMap(({ kind, name, answers }) =>
      section(
        `${kind} ${name}`,
        formatAnswers(
          answers.filter((answer) => isGap(answer) || (isDetailed && answer.survives === 'yes')),
          colour,
        ),
      ),
    ),
    ...report.departures.flatMap((departure) =>
      section(`Still usable, although ${describeDeparture(departure)}`, formatHoldings(departure.holdings)),
    ),
    ...section('People', formatPeople(report, isDetailed)),
    ...section(
      'Expired, or expiring soon',
      report.expiries
        .filter(({ soon }) => soon)
        .flatMap(({ name, time }) =>
          wrapWithHangingIndent(`  ${(time < report.time ? paint.bad : paint.warn)(time.slice(0, 10))}  `, name),
        ),
    ),
    ...section(
      'Not checked',
      report.unchecked.flatMap((text) => wrapWithHangingIndent('  - ', text)),
    ),
    '',
    (report.ready ? paint.good : paint.bad)(summariseReport(report)),
  ];
}

/** Shows losses with the same answer once. A command is never wrapped, so that it can be copied. */
function formatAnswers(answers: readonly LossAnswer[], colour: (answer: LossAnswer) => string): readonly string[] {
  const groups = Map.groupBy(answers, ({ loss: _, ...answer }) => JSON.stringify(answer));
  return [...groups.values()].flatMap((group) => {
    const [answer] = group;
    if (answer === undefined) return [];
    const { reason, evidence, next, accepted } = answer;
    const until = accepted?.until === undefined ? '' : ` until ${accepted.until}`;
    return [
      `  ${group.map(({ loss }) => LOSS_COLUMNS[loss]).join(', ')}: ${colour(answer)}`,
      ...wrapWithHangingIndent('    ', reason),
      ...evidence.flatMap(({ description, time }) =>
        wrapWithHangingIndent(`    ${formatUtcMinute(time)}  `, description),
      ),
      ...(accepted === undefined ? [] : wrapWithHangingIndent('    ', `accepted${until}: ${accepted.reason}`)),
      ...(next === undefined || accepted !== undefined ? [] : [`    next: ${next}`]),
    ];
  });
}

export function formatHoldings(holdings: readonly Holding[]): readonly string[] {
  return holdings.flatMap(({ description, next }) => [
    ...wrapWithHangingIndent('  - ', description),
    `    next: ${next}`,
  ]);
}

function formatPeople({ people }: ReadinessReport, isDetailed: boolean): readonly string[] {
  const sentences = people.flatMap(({ name, reachesAlone, reachesWithOne, blocks }) => [
    ...(reachesAlone.length === 0 ? [] : [`${name} alone reaches the threshold of ${reachesAlone.join(', ')}.`]),
    ...(blocks.length === 0 ? [] : [`The absence of ${name} blocks ${blocks.join(', ')}.`]),
    // Any two custodians reach a threshold of two by design. Two people who reach a wallet's key are news.
    ...reachesWithOne
      .filter(({ quorum }) => isDetailed || quorum.startsWith(WALLET_KEY_PREFIX))
      .map((one) => `${name} reaches ${describePartners(one)}.`),
  ]);
  return sentences.flatMap((text) => wrapWithHangingIndent('  - ', text));
}
