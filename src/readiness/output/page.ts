import { LOSSES } from '../../config/readiness.ts';
import {
  type Html,
  type HtmlContent,
  renderHtmlCode,
  renderHtmlPage,
  renderHtmlSection,
  renderHtmlTable,
  renderNoWrapHtmlSpan,
  safeHtml,
} from '../../core/html.ts';
import { formatUtcMinute } from '../../core/text-layout.ts';
import { describeDeparture } from '../offboarding/holdings.ts';
import { isOpenGap, type LossAnswer, type ReadinessReport, type SubjectReport } from '../report.ts';
import { ACCEPTED_MARK, describePartners, formatVerdict, LOSS_DESCRIPTIONS, summariseReport } from './labels.ts';

const DAY_MS = 86_400_000;
/** The timeline's length. Later expiries run to its end. */
const TIMELINE_DAYS = 400;

const STYLE = `
.matrix { table-layout: fixed; }
.matrix th { white-space: normal; vertical-align: bottom; padding-right: .4rem; font-size: .85rem; }
.matrix td { padding-right: .4rem; }
.matrix thead td { border: 0; }
.matrix a { color: inherit; }
.gap { color: var(--bad); }
.no { color: var(--bad); font-weight: 700; background: var(--badtint); padding: 0 .3rem; }
ul { margin: 0; padding-left: 1.1rem; }
.answers td:first-child { width: 11rem; }
.answers td:nth-child(2) { width: 5.5rem; }
.timeline td:last-child { width: 32%; vertical-align: middle; }
.timeline svg { display: block; width: 100%; height: .7rem; }
.track { fill: var(--tint); stroke: var(--line); }
.bar { fill: var(--soft); }
.bar.soon { fill: var(--bad); }
@media screen and (max-width: 44rem) {
  .answers td:first-child, .answers td:nth-child(2), .timeline td:last-child { width: auto; }
}
@media print {
  .matrix a { text-decoration: none; }
  .no { border: 1.5px solid #000; }
}
`;

/** Renders the report as one page that needs no other file. */
export function renderReadinessPage(report: ReadinessReport): string {
  const { time, ready, subjects, departures, people, keys, unchecked } = report;
  const holdings = departures.flatMap((departure) =>
    departure.holdings.map(({ description, next }) => [
      describeDeparture(departure),
      description,
      renderHtmlCode(next),
    ]),
  );
  const body = safeHtml`<h1>Recovery readiness</h1>
    <p class="soft">${formatUtcMinute(time)} UTC. This page contains no secrets.</p>
    <p class="summary ${ready ? 'good' : 'bad'}">${summariseReport(report)}</p>
    ${renderHtmlSection('Would it survive the loss of', renderMatrix(subjects))}
    ${renderTableSection('Still usable after a departure', ['departure', 'holding', 'next'], holdings)}
    ${renderHtmlSection('Expiries', renderTimeline(report))}
    ${renderHtmlSection('Answers and their evidence', safeHtml`${subjects.map(renderAnswers)}`)}
    ${renderTableSection(
      'People',
      ['person', 'holds one of', 'reaches alone', 'reaches with one other', 'blocks if absent'],
      people.map((one) => [
        one.name,
        renderList(one.holds),
        renderList(one.reachesAlone),
        renderList(one.reachesWithOne.map(describePartners)),
        renderList(one.blocks),
      ]),
    )}
    ${renderTableSection(
      'Keys',
      ['key', 'purpose', 'location', 'holders', 'version', 'last rotation'],
      keys.map((key) => [
        key.name,
        key.purpose,
        key.location,
        key.holders.join(', '),
        renderNoWrapHtmlSpan(key.version ?? undefined),
        renderNoWrapHtmlSpan(key.lastRotation?.slice(0, 10) ?? 'unknown'),
      ]),
    )}
    ${renderHtmlSection('Not checked', renderList(unchecked))}`;
  return renderHtmlPage(`Recovery readiness, ${time.slice(0, 10)}`, body, STYLE);
}

function renderTableSection(
  title: string,
  columns: readonly string[],
  rows: readonly (readonly HtmlContent[])[],
): Html | undefined {
  return renderHtmlSection(title, rows.length === 0 ? undefined : renderHtmlTable(columns, rows));
}

function renderList(items: readonly HtmlContent[]): Html | undefined {
  return items.length === 0 ? undefined : safeHtml`<ul>${items.map((item) => safeHtml`<li>${item}</li>`)}</ul>`;
}

function renderVerdict(answer: LossAnswer): Html {
  const style =
    answer.survives === 'yes' ? 'good' : !isOpenGap(answer) ? 'soft' : answer.survives === 'no' ? 'no' : 'gap';
  return safeHtml`<span class="${style}">${formatVerdict(answer)}</span>`;
}

function renderMatrix(subjects: readonly SubjectReport[]): Html {
  const row = ({ kind, name, answers }: SubjectReport): Html =>
    safeHtml`<tr>
      <td data-name="${kind}"><a href="#${kind}-${name}">${name}</a></td>
      ${answers.map((answer) => safeHtml`<td data-name="${LOSS_DESCRIPTIONS[answer.loss]}">${renderVerdict(answer)}</td>`)}
    </tr>`;
  return safeHtml`<table class="matrix">
      <thead><tr><td></td>${LOSSES.map((loss) => safeHtml`<th scope="col">${LOSS_DESCRIPTIONS[loss]}</th>`)}</tr></thead>
      <tbody>${subjects.map(row)}</tbody>
    </table>
    <p class="soft">${ACCEPTED_MARK} quorate.yaml accepts the risk. A dash means that the loss does not apply.</p>`;
}

function renderAnswers({ kind, name, answers }: SubjectReport): Html {
  const rows = answers
    .filter(({ survives }) => survives !== 'not applicable')
    .map((answer) => {
      const { loss, reason, evidence, next, accepted } = answer;
      const details = safeHtml`${reason}
      ${renderList(evidence.map(({ description, time }) => safeHtml`${renderNoWrapHtmlSpan(time.slice(0, 10))}: ${description}`))}
      ${accepted && safeHtml`<p>Accepted${accepted.until && ` until ${accepted.until}`}: ${accepted.reason}</p>`}
      ${next && safeHtml`<p>Next: ${renderHtmlCode(next)}</p>`}`;
      return [LOSS_DESCRIPTIONS[loss], renderVerdict(answer), details];
    });
  return safeHtml`<h3 id="${kind}-${name}">${kind} ${name}</h3>
    <div class="answers">${renderHtmlTable(['loss', 'survives', 'reason and evidence'], rows)}</div>`;
}

function renderTimeline({ expiries, time: now }: ReadinessReport): Html | undefined {
  if (expiries.length === 0) return undefined;
  const rows = expiries.map(({ name, time, soon }) => {
    const days = Math.floor((Date.parse(time) - Date.parse(now)) / DAY_MS);
    const percent = Math.min(100, Math.max(0.7, (100 * days) / TIMELINE_DAYS)).toFixed(1);
    return [
      renderNoWrapHtmlSpan(time.slice(0, 10)),
      safeHtml`<span class="${soon ? 'bad' : 'soft'}">${days < 0 ? 'expired' : days}</span>`,
      name,
      safeHtml`<svg aria-hidden="true"><rect class="track" width="100%" height="100%" /><rect class="bar ${soon ? 'soon' : ''}" width="${percent}%" height="100%" /></svg>`,
    ];
  });
  return safeHtml`<div class="timeline">${renderHtmlTable(['date', 'days left', 'certificate, key or evidence', `the next ${TIMELINE_DAYS} days`], rows)}</div>`;
}
