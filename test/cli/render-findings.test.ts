import { expect, it } from 'vitest';
import { renderFindings } from '../../src/cli/render-findings.ts';
import { NO_PAINT } from '../support/paint.ts';

it('keeps findings and their fixes within 80 columns', () => {
  const text = 'a key that can be read out, and many more words besides which say what is wrong with it';
  const findings = [
    { severity: 'error', code: 'key', subject: 'token "prod-seal"', message: text, fix: `${text}: ${text}` },
    { severity: 'ok', code: 'pin', subject: 'PIN', message: 'right' },
  ] as const;
  const lines = renderFindings(findings, NO_PAINT);
  expect(lines.every((line) => line.length <= 80)).toBe(true);
  expect(lines[0]).toBe('ERROR    token "prod-seal": a key that can be read out, and many more words');
  expect(lines.slice(1, -1).every((line) => /^ {9}\S/.test(line))).toBe(true);
  expect(lines.at(-1)).toBe('ok       PIN: right');
});
