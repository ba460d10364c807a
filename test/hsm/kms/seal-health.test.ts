import { randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import type { HsmKeyReference } from '../../../src/hsm/kms/envelope.ts';
import type { SealHealth } from '../../../src/hsm/kms/process-title.ts';
import { detectStoredKeyType, SealHealthMonitor } from '../../../src/hsm/kms/seal-health.ts';

const key = (serial: string): HsmKeyReference => ({ serial, key: 'seal', id: '01', mechanism: 'aes-gcm' });
const ALL = new Map(['a', 'b', 'c'].map((name) => [name, key(name)]));

let said: string[];
let state: SealHealth | undefined;
let watch: SealHealthMonitor;
beforeEach(() => {
  said = [];
  const log = (level: string, message: string): void => {
    said.push(`${level} ${message}`);
  };
  watch = new SealHealthMonitor([...ALL.keys()], log, (now) => {
    state = now;
  });
});
const uses = (keys: ReadonlyMap<string, HsmKeyReference>): void => {
  for (const [name, one] of keys) watch.used(name, one);
};

describe('what the server has stored', () => {
  it('lacks a token that is another one now, until all of it was encrypted again', () => {
    watch.decrypted('root key', ALL)(new Map());
    const now = new Map([...ALL, ['c', key('new')]]);
    uses(now);
    watch.encrypted(undefined, now, '');
    expect(state?.missing).toEqual(['c']);
    expect(said).toEqual([
      expect.stringContaining('encrypted without c (the token or its key was replaced); the next unseal'),
      expect.stringContaining('degraded: all HSM tokens are available, but'),
    ]);
    watch.decrypted('recovery key', ALL)(new Map());
    watch.encrypted('recovery key', now, '');
    expect(state?.missing).toEqual(['c']);
    watch.encrypted('root key', now, '');
    expect([state?.missing, said.at(-1)]).toEqual([
      [],
      "info no longer degraded: every HSM token holds a share of the server's stored keys",
    ]);
  });

  it('lacks no token that was restored with its key, although its serial number is another', () => {
    uses(new Map([...ALL, ['c', key('restored')]]));
    watch.decrypted('root key', ALL)(new Map([['c', true]]));
    expect([state?.missing, said]).toEqual([[], []]);
  });

  it('lacks a token that has its name, serial number and key id, and does not decrypt; once only in the log', () => {
    uses(ALL);
    for (let time = 0; time < 2; time += 1) {
      const told = watch.decrypted('root key', new Map(ALL));
      // In between another answer comes.
      watch.encrypted(undefined, ALL, '');
      told(new Map([...ALL.keys()].map((name) => [name, name !== 'c'])));
    }
    expect([state?.missing, watch.holders.isRefuted('c'), watch.holders.isRefuted('a')]).toEqual([['c'], true, false]);
    expect(said.filter((line) => line.startsWith('info'))).toEqual([]);
    // What the next one can do is not known by that.
    watch.used('c', key('new'));
    expect([state?.missing, watch.holders.isRefuted('c')]).toEqual([['c'], false]);
  });

  it('keeps the share of a token that is away', () => {
    watch.decrypted('root key', ALL)(new Map([['a', true]]));
    watch.failed('c', 'gone');
    expect([state, watch.holders.keyOf('c')]).toEqual([{ missing: [], unreachable: ['c'] }, key('c')]);
  });

  it('lacks a token that took no part', () => {
    watch.decrypted('root key', new Map([...ALL].slice(0, 2)))(new Map());
    expect([state?.missing, said[0]]).toEqual([['c'], expect.stringContaining('encrypted without c; the next unseal')]);
  });
});

it('a token that cannot decrypt is not away, and says so once', () => {
  for (let time = 0; time < 2; time += 1) watch.refused('c', 'another key');
  expect([state?.unreachable, said]).toEqual([[], ['warn HSM token c cannot decrypt: another key']]);
});

it('knows what the server keeps of what it has encrypted', () => {
  const of = (text: string): unknown => detectStoredKeyType(new TextEncoder().encode(text));
  expect(of(JSON.stringify([randomBytes(32).toString('base64')]))).toBe('root key');
  const sums = `${'0a'.repeat(32)}  meta.json\n${'0b'.repeat(32)}  state.bin\n`;
  for (const other of ['a', 'Heartbeat 7', 'diagnose-5c5a4a9e', sums]) expect(of(other)).toBeUndefined();
  for (const length of [16, 24]) expect(detectStoredKeyType(new Uint8Array(randomBytes(length)))).toBeUndefined();
  expect(detectStoredKeyType(new Uint8Array(32).fill(7))).toBe('recovery key');
  // All that nobody knows.
  expect(detectStoredKeyType(new Uint8Array(1000))).toBe('recovery key');
});
