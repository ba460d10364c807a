import { inspect } from 'node:util';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isQuorateError } from '../../../src/core/errors.ts';
import { chooseProxy, buildVaultClientEnv } from '../../../src/vault/cluster/environment-variables.ts';
import { parseProxyUrl } from '../../../src/vault/http/proxy.ts';

const PASSWORD = 'Zk3canary9Qw';

describe('parseProxyUrl', () => {
  it.each([
    ['http://proxy.test:3128', 'http', 'proxy.test', 3128],
    ['HTTP://proxy.test/', 'http', 'proxy.test', 80],
    ['https://proxy.test', 'https', 'proxy.test', 443],
    ['socks5://[::1]', 'socks5', '::1', 1080],
    ['socks5h://127.0.0.1:9050', 'socks5', '127.0.0.1', 9050],
  ])('reads %s', (url, protocol, host, port) => {
    expect(parseProxyUrl(url, 'VARIABLE')).toMatchObject({ protocol, host, port });
  });

  it('decodes any percent-encoded password', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'grapheme', minLength: 1 }), (password) => {
        const { url, credentials } = parseProxyUrl(
          `socks5://a%40b:${encodeURIComponent(password)}@proxy.test`,
          'VARIABLE',
        );
        expect([url, credentials?.user, credentials?.password.exposeText()]).toEqual([
          'socks5://proxy.test:1080',
          'a@b',
          password,
        ]);
      }),
    );
  });

  it.each([
    `proxy.test:3128`,
    `alice:${PASSWORD}@proxy.test:3128`,
    `socks4://alice:${PASSWORD}@proxy.test`,
    `http://alice:${PASSWORD}%zz@proxy.test`,
    ...['/', '?', '#'].map((character) => `http://alice:123${character}${PASSWORD}@proxy.test`),
  ])('refuses %s without quoting it', (url) => {
    let error: unknown;
    try {
      parseProxyUrl(url, 'VARIABLE');
    } catch (caught) {
      error = caught;
    }
    expect(isQuorateError(error, 'usage')).toBe(true);
    expect(inspect(error)).not.toContain(PASSWORD);
  });
});

describe('chooseProxy', () => {
  const sourceOf = (env: Record<string, string>, configured?: string): string | undefined =>
    chooseProxy(env, configured).proxy?.source;

  it('prefers the setting, then BAO_PROXY_ADDR, VAULT_PROXY_ADDR and VAULT_HTTP_PROXY', () => {
    const oldest = { VAULT_HTTP_PROXY: 'http://a.test' };
    const newer = { ...oldest, VAULT_PROXY_ADDR: 'http://b.test' };
    const all = { ...newer, BAO_PROXY_ADDR: 'http://c.test' };
    expect([sourceOf(all, 'http://d.test'), sourceOf(all), sourceOf(newer), sourceOf(oldest)]).toEqual([
      'quorate.yaml',
      'BAO_PROXY_ADDR',
      'VAULT_PROXY_ADDR',
      'VAULT_HTTP_PROXY',
    ]);
    expect(chooseProxy({ ...all, HTTPS_PROXY: 'http://e.test' }, 'none')).toEqual({});
  });

  it("gives a variable's credentials to the same proxy only", () => {
    const env = { VAULT_PROXY_ADDR: `http://alice:${PASSWORD}@a.test:80` };
    expect(chooseProxy(env, 'http://a.test').proxy?.credentials?.user).toBe('alice');
    expect(chooseProxy(env, 'http://b.test').proxy).not.toHaveProperty('credentials');
  });

  it('does not use HTTPS_PROXY', () => {
    expect(chooseProxy({ https_proxy: 'http://a.test' })).toEqual({ ignoredProxyVariable: 'https_proxy' });
  });

  it('keeps the password out of printed settings, and gives it to a program', () => {
    const address = 'https://vault.test:8200';
    const url = `http://alice:${PASSWORD}%24%26@a.test:3128`;
    const settings = { name: 'peer', address, ...chooseProxy({ BAO_PROXY_ADDR: url }) };
    expect(inspect(settings, { depth: null })).not.toContain(PASSWORD);
    expect(buildVaultClientEnv(settings, address).get('VAULT_PROXY_ADDR')).toBe(url);
  });
});
