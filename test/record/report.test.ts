import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { listCeremonyKinds } from '../../src/ceremony/engine/ceremony-kind-registry.ts';
import type { RecordEvent } from '../../src/record/events.ts';
import { groupChecksByPhase } from '../../src/record/report-check-results.ts';
import { summariseCeremony } from '../../src/record/report-summary.ts';
import { readValidRecord } from '../../src/record/read.ts';
import { safeHtml } from '../../src/core/html.ts';
import { renderCeremonyReport } from '../../src/record/report.ts';
import { digestToPgpWords } from '../../src/record/pgp-word-list.ts';
import { accepted, closed, digestOf, everything, opened, temporary, writeRecord } from './samples.ts';

const record = async (events = everything({ 'roster.yaml': digestOf('roster') }), mode?: 'REHEARSAL') => {
  const path = join(temporary(), 'record.jsonl');
  await writeRecord(path, events, mode);
  return await readValidRecord(path);
};

const RELEASED_INIT = join(import.meta.dirname, '../released/ceremonies/init/record.jsonl');
const administrator: RecordEvent = { event: 'participant', role: 'administrator', name: 'Ada' };
const started: RecordEvent = { event: 'step.started', step: '1', id: 'collect', title: 'collect', who: 'custodians' };
const error = (code: string): RecordEvent => ({ event: 'error', code, message: code });
const issued = (who: string): RecordEvent => ({
  event: 'share.issued',
  who,
  file: 'issued/a',
  ciphertext: digestOf(''),
});
const liveSet = (set: string): RecordEvent => ({
  event: 'check',
  code: 'live-set',
  ok: true,
  finding: set,
  facts: { set },
});

/** What a reader sees, roughly: text without markup. */
const visible = (page: string): string =>
  page
    .slice(page.indexOf('<body>'))
    .replaceAll(/<[^>]*>/g, ' ')
    .replaceAll('&lt;', '<')
    .replaceAll('&gt;', '>')
    .replaceAll('&quot;', '"')
    .replaceAll('&#39;', "'")
    .replaceAll('&amp;', '&')
    .replaceAll(/\s+/g, ' ');

function strings(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(strings) : [];
}

describe('the report', () => {
  test('reads like this', async () => {
    const { lines } = await record(undefined, 'REHEARSAL');
    await expect(renderCeremonyReport(lines)).toMatchFileSnapshot('report.snapshot.html');
  });

  test('shows every word of the record', async () => {
    const { lines } = await record();
    const text = visible(renderCeremonyReport(lines));
    for (const { seq, time, prev, event, ...fields } of lines) {
      expect(time).not.toBe('');
      expect(prev).not.toBe('');
      for (const said of strings(fields)) {
        if (event === 'step.done' || /^20\d\d-.*Z$/.test(said)) continue;
        const shown = said.replaceAll('\u202e', '[U+202E]').replaceAll(/\s+/g, ' ');
        expect(text, `event ${seq}, ${event}`).toContain(shown);
      }
    }
  });

  test('shows the head, in digits and words', async () => {
    const { lines, head } = await record();
    const text = visible(renderCeremonyReport(lines));
    expect(text).toContain(head);
    expect(text).toContain(digestToPgpWords(head).join(' '));
  });

  test('takes nothing from outside, runs nothing, and says so to the browser', async () => {
    const { lines } = await record();
    const page = renderCeremonyReport(lines);
    expect(page).not.toMatch(/<script|<img|<link|<iframe|<form|\son\w+=|javascript:|url\(|@import|style="/i);
    expect(page).toContain('&lt;script&gt;alert(1)&lt;/script&gt;');
    const style = /<style>([\s\S]*)<\/style>/.exec(page)?.[1] ?? '';
    const hash = createHash('sha256').update(style).digest('base64');
    expect(page.replaceAll('&#39;', "'")).toContain(`content="default-src 'none'; style-src 'sha256-${hash}'`);
  });

  test('says REHEARSAL of a rehearsal only', async () => {
    expect(renderCeremonyReport((await record()).lines)).not.toContain('REHEARSAL</strong>');
    const page = renderCeremonyReport((await record(undefined, 'REHEARSAL')).lines);
    expect(page).toContain('<title>REHEARSAL: ');
    expect(page.split('REHEARSAL</strong>')).toHaveLength(3);
  });

  test('says so when the ceremony is not closed, and when nothing went wrong', async () => {
    const text = visible(renderCeremonyReport((await record([opened])).lines));
    expect(text).toContain('NOT CLOSED');
    expect(text).toContain('None was recorded');
  });

  test('opens with what was done, by whom, and with which result', async () => {
    const text = visible(
      renderCeremonyReport((await record([opened, administrator, started, accepted(1), closed()])).lines),
    );
    expect(text).toContain(
      `${opened.title} On 12 January 2027, a ceremony was held to unseal the cluster "prod-eu", with a threshold of 3 of 5 shares. ` +
        'It was run by Ada; Alice Example gave a share. It was completed without exceptions. ',
    );
  });

  test.each<[string, readonly RecordEvent[]]>([
    ['It failed before its first step (preflight-failed) and is not complete.', [error('preflight-failed')]],
    ['It was stopped in step 1 (cancelled) and is not complete.', [started, error('cancelled')]],
    ['It is not complete: the record ends in step 1, so it was interrupted or is still running.', [started]],
    ['is not complete; the record does not show whether the new shares are valid.', [issued('Bo'), error('sealed')]],
    ['is not complete; the new shares are valid.', [issued('Bo'), liveSet('new'), error('sealed')]],
    [
      'is not complete; the new shares are invalid and cannot be used.',
      [issued('Bo'), liveSet('old'), error('sealed')],
    ],
    [
      'It was completed after 1 interruption, with 1 exception listed below.',
      [error('cancelled'), { event: 'ceremony.resumed', from: digestOf(''), quorate: opened.quorate }, closed()],
    ],
  ])('sums up: %s', async (result, events) => {
    const { lines } = await record([opened]);
    const more = events.map((event, index) => ({ ...event, seq: index + 2, time: lines[0]?.time ?? '', prev: 'none' }));
    expect(summariseCeremony([...lines, ...more])[2]).toContain(result);
  });

  test('calls a rehearsal one in its first sentence', async () => {
    expect(summariseCeremony((await record([opened], 'REHEARSAL')).lines)[0]).toContain('a rehearsal was held');
  });

  test('has a plain purpose for every kind of ceremony', async () => {
    for (const { name: kind } of listCeremonyKinds()) {
      expect(summariseCeremony((await record([{ ...opened, kind }])).lines)[0]).not.toContain(`run a ${kind} script`);
    }
  });

  test('does not take the root token of a released init for a share', async () => {
    const text = visible(renderCeremonyReport((await readValidRecord(RELEASED_INIT)).lines));
    expect(text).toContain('Dana Example and Eli Example; Wanda');
    expect(text).not.toContain('decryption not verified');
  });

  test('separates opening from closing checks', async () => {
    const { lines } = await readValidRecord(RELEASED_INIT);
    const codes = (checks: readonly { readonly code: string }[]): string[] => checks.map(({ code }) => code);
    const { opening, during, closing } = groupChecksByPhase(lines);
    expect(codes(opening)).toContain('uninitialised');
    expect([codes(during), codes(closing)]).toEqual([['audit'], ['root-tokens']]);
    expect(groupChecksByPhase(lines.slice(0, -1)).closing).toEqual([]);
  });

  test('is the same for the same record', async () => {
    const { lines } = await record();
    expect(renderCeremonyReport(lines)).toBe(renderCeremonyReport(lines));
  });
});

test('values are escaped wherever they stand', () => {
  expect(safeHtml`<a title="${`"><b>'&`}">${['<', 1, null, undefined, safeHtml`<i>`]}</a>`.text).toBe(
    '<a title="&quot;&gt;&lt;b&gt;&#39;&amp;">&lt;1<i></a>',
  );
});
