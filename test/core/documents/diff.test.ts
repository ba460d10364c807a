import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { diffLines, fieldMatchesReadBack } from '../../../src/core/documents/diff.ts';

const text = fc
  .array(fc.constantFrom('a', 'b', 'c', 'path "x" {}'), { maxLength: 12 })
  .map((lines) => lines.join('\n'));

describe('the diff of two texts', () => {
  it('shows what is new, what goes, and nothing of what stays', () => {
    expect(diffLines('one\ntwo\nthree\n', 'one\n2\nthree\nfour')).toEqual(['- two', '+ 2', '+ four']);
    expect(diffLines('', 'one')).toEqual(['+ one']);
    expect(diffLines('one\n', '')).toEqual(['- one']);
  });

  it('is empty only for equal texts, and leads from the one to the other in number of lines', () => {
    fc.assert(
      fc.property(text, text, (before, after) => {
        const lines = diffLines(before, after);
        expect(lines.length === 0).toBe(before === after);
        const count = (of: string): number => (of === '' ? 0 : of.split('\n').length);
        const balance = lines.reduce((sum, line) => sum + (line.startsWith('+ ') ? 1 : -1), 0);
        expect(balance).toBe(count(after) - count(before));
      }),
    );
  });
});

describe('a field that a server gives back', () => {
  it.each<[string, unknown, Readonly<Record<string, unknown>>, boolean]>([
    ['type', 'kv-v2', { type: 'kv', options: { version: '2' } }, true],
    ['type', 'kv-v2', { type: 'kv', options: { version: '1' } }, false],
    ['type', 'kv-v2', { type: 'kv', options: null }, false],
    ['delete_version_after', '72h', { delete_version_after: '72h0m0s' }, true],
    ['delete_version_after', 259_200, { delete_version_after: '72h0m0s' }, true],
    ['delete_version_after', '71h', { delete_version_after: '72h0m0s' }, false],
    ['token_bound_cidrs', ['10.0.0.1/32'], { token_bound_cidrs: ['10.0.0.1'] }, true],
    ['token_bound_cidrs', '10.0.0.1/32, ::1/128', { token_bound_cidrs: ['10.0.0.1', '::1'] }, true],
    ['token_bound_cidrs', ['2001:db8::/32'], { token_bound_cidrs: ['2001:db8::'] }, false],
    ['token_bound_cidrs', ['10.0.0.1/31'], { token_bound_cidrs: ['10.0.0.1'] }, false],
    ['token_bound_cidrs', ['10.0.0.5/24'], { token_bound_cidrs: ['10.0.0.0/24'] }, true],
    ['token_bound_cidrs', ['10.0.0.5/24'], { token_bound_cidrs: ['10.0.1.5/24'] }, false],
    ['token_bound_cidrs', ['FD00:0:0::/64', '10.0.0.1'], { token_bound_cidrs: ['10.0.0.1/32', 'fd00::/64'] }, true],
    ['token_bound_cidrs', ['10.0.0.1'], { token_bound_cidrs: ['10.0.0.1', '10.0.0.2'] }, false],
    ['token_bound_cidrs', ['10.0.0.1'], { token_bound_cidrs: null }, false],
    ['secret_id_bound_cidrs', ['2001:db8::/48'], { secret_id_bound_cidrs: ['2001:DB8:::/48'] }, false],
    ['allowed_policies', ['alpha', 'Zeta'], { allowed_policies: ['alpha', 'zeta'] }, true],
    ['token_policies', ['Zeta'], { token_policies: ['zeta'] }, false],
    ['path', 'auth/approle', { path: 'auth/approle/' }, true],
    ['path', 'auth/approle', { path: 'auth/approle/login' }, false],
    ['name', '007', { name: '7' }, false],
  ])('%s: %j and %j', (key, written, fields, same) => {
    expect(fieldMatchesReadBack(key, written, fields)).toBe(same);
  });
});
