import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeApiPath, encodeQueryString } from '../../../src/vault/http/path-encoding.ts';
import { codeOf } from '../../support/errors.ts';

describe('encodeApiPath', () => {
  it('leaves a plain path and a slash at its end', () => {
    expect(encodeApiPath('sys/policies/acl/my-policy')).toBe('sys/policies/acl/my-policy');
    expect(encodeApiPath('sys/mounts/kv/')).toBe('sys/mounts/kv/');
  });

  it('makes what would change the call part of a name', () => {
    expect(encodeApiPath('kv/data/a#b?c=d%2e&#x2F;ü')).toBe('kv/data/a%23b%3Fc%3Dd%252e%26%23x2F%3B%C3%BC');
  });

  it.each(['../sys/seal', 'kv/../sys/seal', 'kv/.', '..', '/sys/seal', '//sys', 'kv//a', '', '/'])(
    'refuses %j',
    async (path) => {
      expect(await codeOf(() => encodeApiPath(path))).toBe('usage');
    },
  );

  it('refuses broken Unicode', async () => {
    expect(await codeOf(() => encodeApiPath('kv/\ud800'))).toBe('usage');
  });

  it('gives, for any path that it takes, a URL whose segments are the given ones', () => {
    const segment = fc
      .string({ unit: 'grapheme', minLength: 1 })
      .filter((it) => !['.', '..'].includes(it) && !it.includes('/'));
    fc.assert(
      fc.property(fc.array(segment, { minLength: 1 }), (segments) => {
        const url = new URL(`https://peer.test/v1/${encodeApiPath(segments.join('/'))}`);
        expect(url.search + url.hash).toBe('');
        expect(url.pathname.split('/').slice(2).map(decodeURIComponent)).toEqual(segments);
      }),
    );
  });
});

describe('encodeQueryString', () => {
  it('encodes keys and values', () => {
    expect(encodeQueryString()).toBe('');
    expect(encodeQueryString({ 'a b': 'c&d=e', 'f': '' })).toBe('?a%20b=c%26d%3De&f=');
  });
});
