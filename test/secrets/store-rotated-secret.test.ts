import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { parseSecretFields, storeSecretFields } from '../../src/secrets/store-rotated-secret.ts';
import type { VaultRequester } from '../../src/vault/kv/check-and-set.ts';
import type { VaultResponse } from '../../src/vault/cluster/peer.ts';
import { codeOf } from '../support/errors.ts';

const parse = (text: string): unknown => parseSecretFields(new TextEncoder().encode(text));

describe('what a program prints', () => {
  it('is the fields of a value', () => {
    expect(parse(' {"api-key": "new", "port": 5432, "tags": ["a"]}\n')).toEqual({
      ...{ 'api-key': 'new', 'port': 5432, 'tags': ['a'] },
    });
  });

  it.each(['', 'new', '"new"', '[]', 'null', '{}', '{"key": null}', '{"key": ""}', '{"key": "new"', '{"a":1}{"b":2}'])(
    'is refused as %j',
    (text) => {
      expect(parse(text)).toBeUndefined();
    },
  );

  it('is refused where JavaScript would change a number, or it is no text', () => {
    expect(parse('{"ids": [12345678901234567890]}')).toBeUndefined();
    expect(parseSecretFields(Uint8Array.from([0x7b, 0xff, 0x7d]))).toBeUndefined();
  });
});

describe('a new value', () => {
  const place = { mount: 'secret', path: 'app' };
  const read = { version: 3, data: { 'api-key': 'old', 'user': 'shop' } };
  const fields = { 'api-key': 'new' };
  const reply = (status: number, body: unknown = null, errors: readonly string[] = []): VaultResponse => ({
    ...{ status, body, errors },
  });
  const holds = (version: number, data: object): VaultResponse => reply(200, { data: { data, metadata: { version } } });
  /** A server that answers one after the other; the last answer for ever. */
  const serverOf = (answers: readonly (VaultResponse | 'server-unreachable')[]): VaultRequester => {
    const left = [...answers];
    return {
      request: () => {
        const next = left.length > 1 ? left.shift() : left[0];
        if (next === undefined || typeof next === 'string') throw new QuorateError('server-unreachable', 'gone');
        return Promise.resolve(next);
      },
    };
  };
  const store = (...answers: readonly (VaultResponse | 'server-unreachable')[]): Promise<number> =>
    storeSecretFields(serverOf(answers), place, read, fields, 30);
  const [before, after] = [holds(3, read.data), holds(4, { ...read.data, ...fields })];

  it('is stored when it was read back, whatever the write has answered', async () => {
    expect(await store(before, reply(200), after)).toBe(4);
    expect(await store(before, 'server-unreachable', after)).toBe(4);
    expect(await store('server-unreachable', before, reply(500), after)).toBe(4);
  });

  it('is known not to be stored, or is not known to be', async () => {
    const denied = reply(403, null, ['1 error occurred: permission denied']);
    expect(await codeOf(store(before, denied))).toBe('denied');
    expect(await codeOf(store('server-unreachable'))).toBe('server-unreachable');
    expect(await codeOf(store(before, reply(400, null, ['too large'])))).toBe('server-error');
    expect(await codeOf(store(before, 'server-unreachable', denied))).toBe('outcome-unknown');
    expect(await codeOf(store(before, 'server-unreachable'))).toBe('outcome-unknown');
  });

  it('gives way to what somebody else wrote', async () => {
    const theirs = holds(4, { 'api-key': 'theirs' });
    expect(await codeOf(store(theirs))).toBe('secret-conflict');
    expect(await codeOf(store(before, reply(400, null, ['check-and-set parameter']), theirs))).toBe('secret-conflict');
    const deleted = reply(404, { data: { data: null, metadata: { version: 3 } } });
    expect(await codeOf(store(deleted))).toBe('secret-conflict');
  });
});
