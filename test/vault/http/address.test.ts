import { describe, expect, it } from 'vitest';
import { isSameAddress, parseServerAddress } from '../../../src/vault/http/address.ts';
import { codeOf } from '../../support/errors.ts';

describe('parseServerAddress', () => {
  it('means https where no scheme is given', () => {
    expect(parseServerAddress('vault-1.example:8200')).toMatchObject({
      kind: 'https',
      host: 'vault-1.example',
      port: 8200,
      origin: 'https://vault-1.example:8200',
      base: '',
    });
    expect(parseServerAddress('127.0.0.1:8200')).toMatchObject({ kind: 'https', host: '127.0.0.1', port: 8200 });
  });

  it('knows ports, IPv6, a path before the API, and unix sockets', () => {
    expect(parseServerAddress('https://a.test')).toMatchObject({ port: 443, authority: 'a.test' });
    expect(parseServerAddress('http://a.test/')).toMatchObject({ kind: 'http', port: 80, base: '' });
    expect(parseServerAddress('https://[::1]:8200')).toMatchObject({ host: '::1', authority: '[::1]:8200' });
    expect(parseServerAddress('https://a.test/bao/')).toMatchObject({ base: '/bao' });
    expect(parseServerAddress('unix:///run/bao.sock')).toMatchObject({ kind: 'unix', socket: '/run/bao.sock' });
  });

  it.each(['/v1', '/v1/', '/v1/sys/health', '/ui', '/ui/', '/ui/vault/auth?with=token#x'])(
    'takes an address that was copied with %s for that of the server',
    (copied) => {
      expect(parseServerAddress(`https://a.test:8200${copied}`)).toMatchObject({
        origin: 'https://a.test:8200',
        base: '',
      });
      expect(parseServerAddress(`https://a.test/bao${copied}`)).toMatchObject({ base: '/bao' });
    },
  );

  it('leaves a path alone that may be a proxy’s own', () => {
    expect(parseServerAddress('https://a.test/v1/bao')).toMatchObject({ base: '/v1/bao' });
  });

  it.each([
    '',
    'ftp://a.test',
    'https://user:hunter22@a.test',
    'https://a.test?x=1',
    'https://a.test#x',
    'https://',
    'unix://run/bao.sock',
    `unix:///${'a'.repeat(120)}`,
    'https://a.test:99999',
  ])('refuses %s and repeats nothing of it', async (text) => {
    expect(await codeOf(() => parseServerAddress(text))).toBe('usage');
    try {
      parseServerAddress(text);
    } catch (error) {
      expect(String(error)).not.toContain('hunter22');
    }
  });
});

it('knows one address however it is written', () => {
  expect(isSameAddress('https://A.test:443/', 'a.test')).toBe(true);
  expect(isSameAddress('https://a.test:8200/ui/', 'https://a.test:8200')).toBe(true);
  for (const other of ['http://a.test', 'https://a.test:8200', 'https://a.test/bao', 'https://b.test', '', 'unix:///a'])
    expect(isSameAddress('https://a.test', other)).toBe(false);
});
