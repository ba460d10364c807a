import { readFileSync } from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import { missingFor } from './needs.ts';
import { filesFor, MAIN, REAL_FILES, serversOf, THROUGH_EDGE } from './suites.ts';

describe('the suites', () => {
  it('run every real test file', () => {
    const run = new Set([...filesFor('openbao'), ...filesFor('vault'), ...filesFor('vault-1.21')]);
    expect(REAL_FILES.filter((file) => !run.has(file))).toEqual([]);
    expect(REAL_FILES.length).toBeGreaterThan(100);
  });

  it('name only files that run on OpenBao for npm test', () => {
    expect(filesFor('openbao')).toEqual(expect.arrayContaining(MAIN));
  });

  it('select only tests that exist for the edges', () => {
    const stale = [...THROUGH_EDGE].flatMap(([file, titles]) =>
      titles.filter((title) => !readFileSync(file, 'utf8').includes(`it('${title}`)),
    );
    expect(stale).toEqual([]);
  });

  it('give a reason for each file that leaves OpenBao or Vault 2 out', () => {
    const partial = REAL_FILES.filter((file) => {
      const servers = serversOf(file);
      return servers.length > 0 && !(servers.includes('openbao') && servers.includes('vault'));
    });
    expect(partial.length).toBeGreaterThan(0);
    expect(partial.filter((file) => !/^.*\(.+\)\n/.test(readFileSync(file, 'utf8')))).toEqual([]);
  });

  it('name the packages of the programs that a file needs and PATH lacks', () => {
    vi.stubEnv('PATH', '');
    try {
      expect(missingFor('test/hsm/keys.real.test.ts', undefined)).toContain('the Debian packages softhsm2 and opensc');
      expect(missingFor('test/vault/http/tls.real.test.ts', undefined)).toEqual([]);
    } finally {
      vi.unstubAllEnvs();
    }
  });
});
