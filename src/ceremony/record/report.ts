import { linesOf, openingOf, type RecordLine } from './events.ts';
import { canonicalJson, sha256 } from './line.ts';
import { participants, signerName } from './participants.ts';
import { clock, dateTime, eventItem } from './report-events.ts';
import { checksTable, divideChecks } from './report-checks.ts';
import { summarise } from './report-summary.ts';
import { code, facts, type Html, markup, page, section, table } from '../../core/html.ts';
import { closing, destruction, digest, environment, people, shares, threshold } from './report-tables.ts';
import { digestWords } from './words.ts';

/** Events with tables of their own. All others are told, whole, where they happened. */
const TABLED = new Set(['ceremony.opened', 'participant', 'peer', 'check', 'ceremony.closed']);

/**
 * A record as one HTML page for people: no script, nothing loaded from anywhere, the same bytes for the same record.
 * `lines` are those of a sound record, from its first.
 * @throws QuorateError as `openingOf`.
 */
export function renderReport(lines: readonly RecordLine[]): string {
  const opened = openingOf(lines);
  const rehearsal = opened.mode === 'REHEARSAL';
  const title = `${rehearsal ? 'REHEARSAL: ' : ''}${opened.title}`;
  const banner = rehearsal
    ? markup`<p class="rehearsal">
        <strong>REHEARSAL</strong>Throwaway cluster and made-up keys: this proves nothing about a real one.
      </p> `
    : undefined;
  const checks = divideChecks(lines);
  const body = markup`${banner}
    <p class="soft">Record of a key ceremony</p>
    <h1>${opened.title}</h1>
    <div class="summary">${summarise(lines).map((sentence) => markup`<p>${sentence}</p> `)}</div>
    ${header(lines)} ${section('Exceptions', exceptions(lines))} ${section('Participants', people(lines))}
    ${section('Opening checks', checksTable(checks.opening))}
    ${section('What happened', steps(lines))}
    ${section('Checks during the ceremony', checksTable(checks.during))}
    ${section('Servers', environment(lines))} ${section('Shares', shares(lines))}
    ${section('Destruction and revocation', destruction(lines))}
    ${section('Closing checks', checksTable(checks.closing))} ${section('Result and outputs', closing(lines))}
    ${section('Record hash (head)', head(lines))}
    <div class="signatures">${banner}${section('Signatures', signatures(lines))}</div> `;
  return page(title, body);
}

function header(lines: readonly RecordLine[]): Html {
  const opened = openingOf(lines);
  const [closed] = linesOf(lines, 'ceremony.closed');
  const result =
    closed === undefined
      ? markup`<span class="bad">NOT CLOSED: this ceremony was interrupted or is still running</span>`
      : markup`<span class="good">${closed.result}</span>`;
  return facts([
    ['result', result],
    ['id', code(opened.id)],
    ['kind', opened.kind],
    ['mode', opened.mode === 'REHEARSAL' ? 'REHEARSAL' : 'production'],
    ['cluster', opened.cluster],
    ['namespace', opened.namespace],
    ['threshold', threshold(opened)],
    ['place', opened.place],
    ['began (UTC)', dateTime(opened.time)],
    ['ended (UTC)', closed && dateTime(closed.time)],
    ['script file', opened.scriptFile],
    ['script', digest(opened.script)],
    ['quorate', markup`${opened.quorate.version}, build ${code(opened.quorate.build)}`],
  ]);
}

function exceptions(lines: readonly RecordLine[]): Html {
  const found = linesOf(lines, 'exception', 'error');
  const accepted = linesOf(lines, 'check').filter((check) => !check.ok);
  if (found.length + accepted.length === 0) return markup`<p class="good">None was recorded.</p> `;
  return markup`${accepted.map(
    (check) =>
      markup`<div class="exception">
        <strong>Check ${check.code} failed: ${check.finding}</strong> ${facts([
          ['UTC', dateTime(check.time)],
          ['accepted', check.accepted ?? 'no'],
        ])}
      </div> `,
  )}${found.map((line) =>
    line.event === 'error'
      ? markup`<div class="exception">
          <strong>Error ${line.code}: ${line.message}</strong> ${facts([
            ['UTC', dateTime(line.time)],
            ['step', line.step],
          ])}
        </div> `
      : markup`<div class="exception">
          <strong>${line.happened}</strong> ${facts([
            ['UTC', dateTime(line.time)],
            ['step', line.step ?? 'before or between the steps'],
            ['expected', line.expected],
            ['decision', line.decision],
            ['decided by', line.by],
            ['event', line.seq],
          ])}
        </div> `,
  )}`;
}

function steps(lines: readonly RecordLine[]): Html | undefined {
  const told = lines.filter((line) => !TABLED.has(line.event));
  if (told.length === 0) return undefined;
  const parts: Html[] = [];
  let items: Html[] = [];
  const flush = (): void => {
    if (items.length > 0)
      parts.push(
        markup`<ul class="events">
          ${items}
        </ul> `,
      );
    items = [];
  };
  let day = lines[0]?.time.slice(0, 10) ?? '';
  for (const line of told) {
    if (line.time.slice(0, 10) !== day) {
      day = line.time.slice(0, 10);
      items.push(markup`<li><strong>${day}</strong></li> `);
    }
    switch (line.event) {
      case 'step.started': {
        flush();
        // A step that was interrupted starts again later, and only that one is done.
        const next = told.find(
          (other) =>
            other.seq > line.seq &&
            (other.event === 'step.done' || other.event === 'step.started') &&
            other.step === line.step,
        );
        const end = next?.event === 'step.done' ? next : undefined;
        const times = `${clock(line.time)} to ${end === undefined ? 'NOT FINISHED' : clock(end.time)}`;
        parts.push(
          markup`<h3>${line.step}. ${line.title}</h3>
            <p class="soft">${line.who} · ${times} · ${line.id}</p> `,
        );
        break;
      }
      case 'step.done':
        break;
      case 'step.skipped':
        flush();
        parts.push(
          markup`<h3>${line.step}. ${line.title}</h3>
            <p>Skipped at ${clock(line.time)}: ${line.reason} <span class="soft">${line.id}</span></p> `,
        );
        break;
      default:
        items.push(eventItem(line));
    }
  }
  flush();
  return markup`${parts}`;
}

function head(lines: readonly RecordLine[]): Html {
  const value = sha256(canonicalJson(lines.at(-1) ?? {}));
  return markup`<p>
      This hash covers every event above. One person reads the words aloud, another compares them with their own copy.
    </p>
    <div class="head">
      ${code(value)}
      <ol class="words">
        ${digestWords(value).map((word) => markup`<li>${word}</li> `)}
      </ol>
    </div> `;
}

function signatures(lines: readonly RecordLine[]): Html {
  const rows = participants(lines).map(({ name, roles }) => [
    markup`${name}<br /><span class="soft">${roles.join(', ')} · ${signerName(name)}.sig</span>`,
    markup`<span class="unbroken"><span class="box"></span> I agree<br /><span class="box"></span> I do not agree</span>`,
    '\u00a0',
  ]);
  return markup`<p>I was present. The script was followed, except as noted above. This is a true record.</p>
    <p class="soft">
      On paper here, and with an SSH key over record.jsonl: <code>quorate ceremony sign</code>, or CHECK.txt without
      quorate.
    </p>
    <div class="sign">
      ${table(['name', 'statement', 'date and signature'], rows)}
    </div> `;
}
