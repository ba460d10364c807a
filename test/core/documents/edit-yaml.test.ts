import { describe, expect, it } from 'vitest';
import { appendYaml, hasYamlEntry } from '../../../src/core/documents/edit-yaml.ts';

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
