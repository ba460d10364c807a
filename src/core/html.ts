import { createHash } from 'node:crypto';
/** HTML that is safe to insert into a page unescaped. Only this module constructs it from text. */
export class Html {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export type HtmlContent = Html | string | number | boolean | null | undefined | readonly HtmlContent[];

/**
 * Template tag that builds HTML. Escapes values that are not `Html`, joins arrays, omits undefined and null, and strips
 * the template's indentation.
 */
export function safeHtml(parts: TemplateStringsArray, ...values: readonly HtmlContent[]): Html {
  const unindented = parts.map((part) => part.replaceAll(/\n\s+/g, '\n').replace(/> $/, '>\n'));
  return new Html(unindented.reduce((page, part, index) => page + render(values[index - 1]) + part));
}

function render(value: HtmlContent): string {
  if (value === undefined || value === null) return '';
  if (value instanceof Html) return value.text;
  if (typeof value === 'object') return value.map((each) => render(each)).join('');
  return escape(value.toString());
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Escapes HTML, and replaces bidirectional and invisible characters, which could disguise text, with code points. */
function escape(text: string): string {
  return text
    .replaceAll(/[&<>"']/g, (character) => ENTITIES[character] ?? '')
    .replaceAll(/[\p{Cc}\p{Cf}]/gu, (character) => `[U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase()}]`);
}

/** Renders text in monospace, for digests and requests. */
export function renderHtmlCode(text: string | undefined): Html | undefined {
  return text === undefined ? undefined : safeHtml`<code>${text}</code>`;
}

/** Renders a short value, such as a date or name, that a table must not break across lines. */
export function renderNoWrapHtmlSpan(text: string | undefined): Html | undefined {
  return text === undefined ? undefined : safeHtml`<span class="unbroken">${text}</span>`;
}

/** Renders a list of names and values, omitting entries without a value. */
export function renderDefinitionList(entries: readonly (readonly [string, HtmlContent])[]): Html {
  const nonEmpty = entries.filter(([, value]) => value !== undefined && value !== '');
  if (nonEmpty.length === 0) return safeHtml``;
  return safeHtml`<dl>
    ${nonEmpty.map(
      ([name, value]) =>
        safeHtml`<div>
          <dt>${name}</dt>
          <dd>${value}</dd>
        </div> `,
    )}
  </dl>`;
}

/**
 * Renders a table, omitting columns that are empty in every row. Narrow screens show each row as a block.
 * @param details long values such as digests, shown at full width below the corresponding row.
 */
export function renderHtmlTable(
  columns: readonly string[],
  rows: readonly (readonly HtmlContent[])[],
  details: readonly Html[] = [],
): Html {
  const used = columns.map((_, index) => rows.some((row) => row[index] !== undefined && row[index] !== ''));
  const head = columns.map((column, index) =>
    used[index] === true ? safeHtml`<th scope="col">${column}</th>` : undefined,
  );
  const cell = (value: HtmlContent, index: number): Html | undefined =>
    used[index] === true ? safeHtml`<td data-name="${columns[index]}">${value}</td>` : undefined;
  const detailRow = (detail: Html | undefined): Html | undefined =>
    detail === undefined || detail.text === ''
      ? undefined
      : safeHtml`<tr class="details"><td colspan="${used.filter(Boolean).length}">${detail}</td></tr> `;
  return safeHtml`<table>
    <thead>
      <tr>
        ${head}
      </tr>
    </thead>
    <tbody>
      ${rows.map(
        (row, number) =>
          safeHtml`<tr>
            ${columns.map((_, index) => cell(row[index], index))}
          </tr> ${detailRow(details[number])}`,
      )}
    </tbody>
  </table>`;
}

/** Renders a section with a heading. Returns undefined if there is no content. */
export function renderHtmlSection(title: string, content: Html | undefined): Html | undefined {
  return content === undefined
    ? undefined
    : safeHtml`<section>
        <h2>${title}</h2>
        ${content}
      </section> `;
}

/** The report's style sheet, for all screen widths, dark and light mode, and print. */
const STYLE = `
:root { color-scheme: light dark; --ink: #1b1b1b; --soft: #5b5b5b; --paper: #fff; --line: #c9c9c9; --tint: #f3f3f1;
  --good: #14652f; --bad: #a11515; --badtint: #fdeeee; }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e6e3; --soft: #a5a5a0; --paper: #161616; --line: #444; --tint: #222; --good: #6fce8d;
    --bad: #ff8b84; --badtint: #331a1a; }
}
* { box-sizing: border-box; }
html { -webkit-text-size-adjust: 100%; }
body { margin: 0 auto; padding: 1.5rem 1rem 4rem; max-width: 62rem; background: var(--paper); color: var(--ink);
  font: 1rem/1.5 system-ui, sans-serif; overflow-wrap: anywhere; }
h1 { font-size: 1.7rem; line-height: 1.2; margin: .5rem 0; }
h2 { font-size: 1.2rem; margin: 2.5rem 0 .6rem; padding-bottom: .2rem; border-bottom: 2px solid var(--ink); }
h3 { font-size: 1rem; margin: 1.5rem 0 .3rem; }
p { margin: .4rem 0; }
code { font: .86em/1.5 ui-monospace, 'DejaVu Sans Mono', Consolas, monospace; }
.rehearsal { margin: 0 0 1rem; padding: .7rem 1rem; border: 4px double var(--bad); color: var(--bad); text-align: center;
  font-weight: 700; }
.rehearsal strong { display: block; font-size: 2rem; letter-spacing: .25em; line-height: 1.2; }
.exception { margin: .6rem 0; padding: .5rem .8rem; border-left: 5px solid var(--bad); background: var(--badtint); }
.soft { color: var(--soft); }
.good { color: var(--good); font-weight: 600; }
.bad { color: var(--bad); font-weight: 700; }
dl { margin: .3rem 0; }
dl > div { display: grid; grid-template-columns: 11rem 1fr; gap: 0 1rem; padding: .15rem 0; }
dt { color: var(--soft); }
dd { margin: 0; min-width: 0; }
table { width: 100%; border-collapse: collapse; margin: .4rem 0; font-size: .93rem; }
th, td { text-align: left; vertical-align: top; padding: .3rem 1.1rem .3rem 0; }
td { border-top: 1px solid var(--line); }
th { font-weight: 600; color: var(--soft); white-space: nowrap; }
th:last-child, td:last-child { padding-right: 0; }
td dl { margin: 0; overflow-wrap: anywhere; }
td dl > div { grid-template-columns: 7rem 1fr; padding: 0; }
.details td { border: 0; padding: 0 0 .5rem; }
.unbroken { white-space: nowrap; }
.summary { margin: 1rem 0; padding: .5rem 1rem; background: var(--tint); font-size: 1.1rem; }
th, td { overflow-wrap: break-word; }
code { overflow-wrap: anywhere; }
.outputs dl > div { display: block; }
.outputs dt { color: var(--ink); font-weight: 600; }
.events { list-style: none; margin: .3rem 0; padding: 0; }
.events > li { padding: .4rem 0 .4rem .8rem; border-left: 2px solid var(--line); margin-bottom: .4rem; }
.events dl { font-size: .93rem; }
.events dl > div { padding: 0; }
.head { padding: .8rem 1rem; background: var(--tint); }
.words { columns: 4; padding-left: 2.2rem; margin: .6rem 0 0; }
.signatures { margin-top: 2.5rem; }
.sign td { height: 3.2rem; }
.sign th:last-child { width: 40%; }
.box { display: inline-block; width: .9rem; height: .9rem; border: 1px solid var(--ink); vertical-align: -.1rem; }
@media screen and (max-width: 44rem) {
  body { padding: 1rem .8rem 3rem; }
  h1 { font-size: 1.4rem; }
  .rehearsal strong { font-size: 1.5rem; letter-spacing: .12em; }
  dl > div { display: block; padding: .25rem 0; }
  thead { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); }
  table, tbody, tr, td { display: block; }
  tr { padding: .4rem 0; border-top: 1px solid var(--line); }
  tr.details { padding: 0; border: 0; }
  .details td::before { content: none; }
  .unbroken { white-space: normal; }
  td { border: 0; padding: .1rem 0; }
  td:empty { display: none; }
  td::before { content: attr(data-name) ': '; color: var(--soft); }
  .sign td { height: auto; min-height: 1.8rem; }
  .sign td:empty { display: block; }
  .words { columns: 2; }
}
@media print {
  :root { color-scheme: light; --ink: #000; --soft: #333; --paper: #fff; --line: #999; --tint: #fff; --good: #000;
    --bad: #000; --badtint: #fff; }
  @page { margin: 16mm 14mm; }
  html { font-size: 9.5pt; }
  body { max-width: none; padding: 0; }
  h2, h3 { break-after: avoid; }
  tr, li, .head, .exception, dl > div { break-inside: avoid; }
  .details, .head { break-before: avoid; }
  .head, .summary { border: 1px solid #000; }
  .signatures { break-before: page; }
}
`;

/**
 * Renders a complete page that runs no script and loads no external resource.
 * @param extraCss additional CSS rules. They are not escaped, so they must never contain user input.
 */
export function renderHtmlPage(title: string, body: Html, extraCss = ''): string {
  const style = STYLE + extraCss;
  const hash = createHash('sha256').update(style).digest('base64');
  const policy = `default-src 'none'; style-src 'sha256-${hash}'; base-uri 'none'; form-action 'none'`;
  const head = safeHtml`<meta charset="utf-8" />
    <meta http-equiv="Content-Security-Policy" content="${policy}" />
    <meta name="viewport" content="width=device-width, initial-scale=1" />
    <meta name="referrer" content="no-referrer" />
    <title>${title}</title> `;
  return `<!DOCTYPE html>\n<html lang="en">\n<head>\n${head.text}<style>${style}</style>\n</head>\n<body>\n${body.text}</body>\n</html>\n`;
}
