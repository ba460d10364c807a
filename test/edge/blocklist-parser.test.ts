import { describe, expect, it } from 'vitest';
import { listBlockedCountryNetworks } from '../../src/edge/country-blocklist.ts';
import { parseBlocklist } from '../../src/edge/blocklist-parser.ts';
import {
  parseBlocklistMap,
  refreshBlocklists,
  renderBlocklistMap,
  type BlocklistSource,
} from '../../src/edge/blocklist.ts';
import { QuorateError } from '../../src/core/errors.ts';
import { codeOf } from '../support/errors.ts';
import { countryDatabase } from '../support/mmdb.ts';

describe('a list of addresses', () => {
  it('is read with its comments, networks and line ends', () => {
    const text = '# who attacks\r\n198.51.100.7\r\n203.0.113.0/24 ; SBL1\n\n2001:db8::/32\n198.51.100.7/32 # again\n';
    expect(parseBlocklist(text)).toEqual({
      networks: ['198.51.100.7', '203.0.113.0/24', '2001:db8::/32'],
      tooWide: [],
      isSweeping: false,
      isBare: false,
      invalidCount: 0,
    });
  });

  it('leaves out what would shut out everybody, and counts what is no address', () => {
    const { networks, tooWide, invalidCount } = parseBlocklist(
      '0.0.0.0/0\n::/0\n<html>\n10.0.0.0/33\n1.2.3.4/a\n9.9.9.9\n',
    );
    expect([networks, tooWide, invalidCount]).toEqual([['9.9.9.9'], ['0.0.0.0/0', '::/0'], 3]);
  });

  it("takes the bans of CrowdSec's decisions, from its command line and from its API", () => {
    const ban = { duration: '3h59m', origin: 'crowdsec', scope: 'Ip', type: 'ban', value: '198.51.100.7' };
    const decisions = [
      ban,
      { ...ban, scope: 'Range', value: '203.0.113.0/24' },
      { ...ban, type: 'captcha', value: '9.9.9.9' },
      { ...ban, scope: 'Country', value: 'XX' },
    ];
    const wanted = ['198.51.100.7', '203.0.113.0/24'];
    expect(parseBlocklist(JSON.stringify(decisions)).networks).toEqual(wanted);
    // An alert, as version 1.4.6 prints it.
    const alert = { capacity: 20, events: [{ meta: [{ key: 'source_ip', value: '9.9.9.9' }] }], scenario: 'x' };
    expect(parseBlocklist(JSON.stringify([{ ...alert, decisions }])).networks).toEqual(wanted);
    expect(parseBlocklist('[{"decisions": [')).toMatchObject({ networks: [], isBare: false });
  });
});

describe('a database of countries', () => {
  const database = countryDatabase({
    '198.51.100.0/24': 'DE',
    '203.0.113.0/25': 'FR',
    '2600:1000::/32': 'US',
    '2a00::/16': 'DE',
  });

  it.each([
    ['these', ['FR', 'US'], ['203.0.113.0/25', '2600:1000:0:0:0:0:0:0/32']],
    ['others', ['DE'], ['203.0.113.0/25', '2600:1000:0:0:0:0:0:0/32']],
    ['these', ['DE'], ['198.51.100.0/24', '2a00:0:0:0:0:0:0:0/16']],
  ] as const)('has the networks of %s: %j', (refused, codes, networks) => {
    expect(listBlockedCountryNetworks(database, { codes: new Set(codes), refused })).toEqual(networks);
  });

  it.each([
    ['others', ['UK'], 'UK'],
    ['others', ['DE', 'EU'], 'EU'],
    ['these', ['UK', 'FR', 'JJ'], 'UK, JJ'],
  ] as const)('rejects codes that are not countries, for %s: %j', (refused, codes, named) => {
    expect(() => listBlockedCountryNetworks(database, { codes: new Set(codes), refused })).toThrow(
      `unknown country code ${named}`,
    );
  });

  it('accepts a country without networks, unless every country would be blocked', async () => {
    const list = (refused: 'these' | 'others', ...codes: readonly string[]): readonly string[] =>
      listBlockedCountryNetworks(database, { codes: new Set(codes), refused });
    expect(list('these', 'FR', 'BV')).toEqual(list('these', 'FR'));
    expect(list('others', 'DE', 'BV')).toEqual(list('others', 'DE'));
    expect(await codeOf(() => list('others', 'BV'))).toBe('usage');
    expect(() => list('others', 'BV')).toThrow(/every country.*BV/);
  });

  it('is refused where it is none, or is cut off', async () => {
    const ask = (bytes: Uint8Array) => () =>
      listBlockedCountryNetworks(bytes, { codes: new Set(['DE']), refused: 'others' });
    expect(await codeOf(ask(Buffer.from('no database')))).toBe('file-invalid');
    expect(await codeOf(ask(database.subarray(0, 400)))).toBe('file-invalid');
    expect(await codeOf(ask(countryDatabase({})))).toBe('file-invalid');
  });
});

describe('a refresh', () => {
  const source = (name: string, networks: readonly string[] | undefined, ageSeconds = 10): BlocklistSource => ({
    name,
    maxAgeSeconds: 60,
    read: () =>
      networks === undefined
        ? Promise.reject(new QuorateError('file-missing', 'it is gone'))
        : Promise.resolve({
            networks,
            tooWide: [],
            invalidCount: 0,
            isSweeping: name === 'all',
            isBare: name === 'bare',
            ageSeconds,
          }),
  });
  const before = parseBlocklistMap('127.0.0.254 trial\n1.1.1.1 a\n2.2.2.0/24 b\n3.3.3.3 c\n');

  it('takes what the lists say now, and what they said last where they are broken or gone', async () => {
    const { refused, findings } = await refreshBlocklists(
      [source('a', ['9.9.9.9']), source('b', undefined), source('c', [])],
      before,
    );
    expect(renderBlocklistMap(refused)).toBe('127.0.0.254 trial\n9.9.9.9 a\n2.2.2.0/24 b\n3.3.3.3 c\n');
    expect(findings.map(({ severity }) => severity)).toEqual(['ok', 'error', 'error']);
  });

  it('lets in again whom CrowdSec no longer bans', async () => {
    for (const text of ['[]\n', 'null\n']) expect(parseBlocklist(text)).toMatchObject({ networks: [], isBare: true });
    for (const text of ['', '{"message":"access forbidden"}']) expect(parseBlocklist(text).isBare).toBe(false);
    const { refused, findings } = await refreshBlocklists([source('bare', [])], parseBlocklistMap('1.1.1.1 bare\n'));
    expect([refused.get('bare'), findings[0]?.severity]).toEqual([[], 'ok']);
  });

  it('does not believe a list that has everybody', async () => {
    const all = Array.from({ length: 256 }, (_, first) => `${first}.0.0.0/8`);
    expect(parseBlocklist(all.join('\n')).isSweeping).toBe(true);
    const { refused, findings } = await refreshBlocklists([source('all', all)], before);
    expect([refused.get('all'), findings[0]?.severity]).toEqual([[], 'error']);
  });

  it('names a stale list, which stays in force, and forgets one that is no longer wanted', async () => {
    const { refused, findings } = await refreshBlocklists([source('a', ['9.9.9.9'], 61)], before);
    expect(renderBlocklistMap(refused)).toBe('127.0.0.254 trial\n9.9.9.9 a\n');
    expect(findings).toMatchObject([{ severity: 'error', message: expect.stringContaining('old') as string }]);
  });
});
