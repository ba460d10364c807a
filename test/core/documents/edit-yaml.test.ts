import { describe, expect, it } from 'vitest';
import {
  appendYaml,
  hasYamlEntry,
  removeYamlEntry,
  replaceYamlNumber,
  replaceYamlString,
} from '../../../src/core/documents/edit-yaml.ts';

const TEXT = `# ours
clusters:
  prod:   # the one
    peers: # each
      - name: a
        address: https://a:8200 # by its own name
      # b is gone
    roster: roster.yaml


policy: { smallest-threshold: 3 }
`;

describe('adding to a document', () => {
  it('keeps every line that was there', () => {
    const longer = appendYaml(TEXT, ['clusters', 'prod', 'peers'], [{ name: 'b', address: 'https://b:8200' }]);
    expect(longer).toBe(TEXT.replace('own name\n', 'own name\n      - name: b\n        address: https://b:8200\n'));
    expect(appendYaml(TEXT, ['clusters', 'prod'], { auth: { method: 'token' } })).toBe(
      TEXT.replace('roster.yaml\n', 'roster.yaml\n    auth:\n      method: token\n'),
    );
    expect(appendYaml(TEXT, ['clusters'], { lab: { peers: [] } })).toBe(
      TEXT.replace('roster.yaml\n', 'roster.yaml\n  lab:\n    peers: []\n'),
    );
  });

  it('works at the end of a file without a newline, and inside brackets', () => {
    expect(appendYaml('a:\n  b: 1', ['a'], { c: 2 })).toBe('a:\n  b: 1\n  c: 2\n');
    expect(appendYaml(TEXT, ['policy'], { 'largest-clock-skew-seconds': 9 })).toContain(
      'policy: { smallest-threshold: 3, largest-clock-skew-seconds: 9 }',
    );
    expect(appendYaml('a:\r\n  b: 1\r\n', ['a'], { c: 2 })).toBe('a:\r\n  b: 1\r\n  c: 2\r\n');
  });

  it('knows what is there', () => {
    expect(hasYamlEntry(TEXT, ['clusters', 'prod', 'roster'])).toBe(true);
    expect(hasYamlEntry(TEXT, ['clusters', 'prod', 'auth'])).toBe(false);
    expect(hasYamlEntry(TEXT, ['clusters', 'lab', 'auth'])).toBe(false);
  });
});

describe.each([
  ['LF', '\n'],
  ['CRLF', '\r\n'],
  ['CR', '\r'],
])('a document with %s line endings', (_, ending) => {
  const convert = (text: string): string => text.replaceAll('\n', ending);

  it('is searched, and keeps its line endings after an addition', () => {
    expect(hasYamlEntry(convert(TEXT), ['clusters', 'prod', 'roster'])).toBe(true);
    expect(appendYaml(convert(TEXT), ['clusters'], { lab: { peers: [] } })).toBe(
      convert(TEXT.replace('roster.yaml\n', 'roster.yaml\n  lab:\n    peers: []\n')),
    );
    expect(appendYaml(convert('a: 1\nb: [x]\n'), ['b'], ['z'])).toBe(convert('a: 1\nb: [ x, z ]\n'));
  });

  it('changes only the replaced value', () => {
    expect(replaceYamlNumber(convert(TEXT), ['policy', 'smallest-threshold'], 12)).toBe(
      convert(TEXT.replace('threshold: 3', 'threshold: 12')),
    );
    expect(replaceYamlString(convert(TEXT), ['clusters', 'prod', 'roster'], "it's")).toBe(
      convert(TEXT.replace('roster.yaml', "'it''s'")),
    );
    expect(replaceYamlNumber(convert('a:\nb: # two\n'), ['a'], 1)).toBe(convert('a: 1\nb: # two\n'));
    expect(replaceYamlNumber(convert('a:\nb: # two\n'), ['b'], 2)).toBe(convert('a:\nb: 2 # two\n'));
    expect(replaceYamlNumber(convert(TEXT), ['clusters'], 1)).toBeUndefined();
    expect(replaceYamlNumber(convert(TEXT), ['absent'], 1)).toBeUndefined();
  });

  it.each([
    ['first', 'm:\n  # one\n  x: 1 # gone\n  b: 2\n', 'm:\n  # one\n  b: 2\n'],
    ['nested', 'm:\n  x:\n    # gone\n    l:\n      - 1\n\n  # two\n  b: 2\n', 'm:\n\n  # two\n  b: 2\n'],
    ['last', 'm:\n  a: 1\n  x:\n    c: { d: 1 }\n# next\nn: 1\n', 'm:\n  a: 1\n# next\nn: 1\n'],
    ['unterminated', 'm:\n  a: 1\n  "x": 2', 'm:\n  a: 1\n'],
    ['multi-line', 'm:\n  x: |\n    text\n  b: 2\n', 'm:\n  b: 2\n'],
    ['empty', 'm:\n  x:\n  b: 2\n', 'm:\n  b: 2\n'],
    ['only', 'm: # all\n  x:\n    c: 1\nn: 1\n', 'm: # all\n  {}\nn: 1\n'],
    ['first flow', 'm: { x: [1, 2], b: 2 } # kept\nn:   1\n', 'm: { b: 2 } # kept\nn:   1\n'],
    ['last flow', 'm: { a: 1, x: { c: 2 } }\nn:   1\n', 'm: { a: 1 }\nn:   1\n'],
    ['only flow', 'm: {x: 1}\n', 'm: {}\n'],
    ['multi-line flow', 'm: {\n  a: 1, # one\n  x: 2, # gone\n  b: 3\n }\n', 'm: {\n  a: 1, # one\n  b: 3\n }\n'],
    ['wrapped flow', 'm: { a: 1, x: 2,\n  b: 3 }\n', 'm: { a: 1,\n  b: 3 }\n'],
    ['absent', 'm:\n  a: 1\n', 'm:\n  a: 1\n'],
  ])('loses only the removed entry: %s', (_name, text, expected) => {
    expect(removeYamlEntry(convert(text), ['m', 'x'])).toBe(convert(expected));
  });
});

describe('removing an entry', () => {
  it('keeps the dash of a list item', () => {
    expect(removeYamlEntry('- x: 1\n  b: 2\n', ['0', 'x'])).toBe('-\n  b: 2\n');
  });

  it.each([
    ['has an anchor that is used elsewhere', 'm:\n  x: &a { c: 1 }\n  b: *a\n'],
    ['contains such an anchor', 'm:\n  x: { c: &a 1 }\nn: *a\n'],
    ['comes from an alias', 'n: &a { x: 1 }\nm: *a\n'],
    ['comes from a merge key', 'n: &a { x: 1 }\nm:\n  <<: *a\n'],
  ])('is refused if the entry %s', (_, text) => {
    expect(() => removeYamlEntry(text, ['m', 'x'])).toThrow('cannot remove m.x: it depends on a YAML alias or anchor');
  });
});
