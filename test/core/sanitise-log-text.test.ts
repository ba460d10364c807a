import fc from 'fast-check';
import { expect, it } from 'vitest';
import { sanitiseLogText } from '../../src/core/sanitise-log-text.ts';

/** Detection is statistical, so the samples are fixed, and uniform as real shares are. */
const SAMPLING = { seed: 1, numRuns: 1000, unbiased: true, endOnFailure: true };
const SHARE = 'q7Zk/3VbN+xT0mWc9RfL/2hYdP8sJuE4aGiK6oXn1BvC';

it.each([33, 32])('redacts a base64 share of %i bytes anywhere in a path', (length) => {
  const shares = fc.uint8Array({ minLength: length, maxLength: length });
  const prefixes = fc.constantFrom('', 'secret/data/', 'read kv/team-a/', 'database/creds/');
  fc.assert(
    fc.property(prefixes, shares, fc.constantFrom('', '/config', ' was denied'), (prefix, bytes, suffix) => {
      const text = sanitiseLogText(`${prefix}${Buffer.from(bytes).toString('base64')}${suffix}`);
      // Adjacent segments are redacted too if they could be part of the share.
      const [before = '', after = '', ...rest] = text.split('[redacted]');
      expect([text.includes('[redacted]'), rest], text).toEqual([true, []]);
      expect([prefix.startsWith(before), suffix.endsWith(after)], text).toEqual([true, true]);
    }),
    SAMPLING,
  );
});

it.each([
  ['no digit', 'XnIRmf/QFTtlhDZyuzokGVGk/cic/CgjNNcKxRrymiIl'],
  ['no digit, and padding', 'GLWqOz/HHVRTQ/JRaUJVQfOsTyionodcYMOy/Z/pyUQ='],
  ['many word-like runs', 'KN9aelTCeifJxklfyn8ODlrxxdyhXXkjhl6tndvZMrqe'],
  ['many slashes', '//iNX4j+r/Rb///Z/GtPZ9I+uTUES6K84CTgOeCoYUpA'],
])('redacts a share with %s', (_kind, share) => {
  expect(sanitiseLogText(`read kv/team-a/${share}`)).toBe('read kv/team-a/[redacted]');
});

it('keeps the path around a share', () => {
  expect(sanitiseLogText(`read secret/data/${SHARE}/config`)).toBe('read secret/data/[redacted]/config');
});

it('redacts a share that the length limit would cut', () => {
  const prefix = `${'x'.repeat(260)}/`;
  expect(sanitiseLogText(`${prefix}${SHARE}`)).toBe(`${prefix}[redacted]`);
});

it('keeps ordinary long paths readable', () => {
  const segments = fc.constantFrom(
    ...['secret', 'data', 'metadata', 'production', 'Prod', 'eu1', 'k8s', 'v2', 'db', 's3', 'API', 'TLS', '2026'],
    ...['PaymentService', 'apiKey', 'oauth2', 'DATABASE', 'clientID', 'team-a', 'app.example.com', 'Team42'],
  );
  fc.assert(
    fc.property(fc.array(segments, { minLength: 6, maxLength: 16, size: 'max' }), (names) => {
      expect(sanitiseLogText(names.join('/'))).toBe(names.join('/'));
    }),
    SAMPLING,
  );
});

it.each(['database/creds/read', 'sys/leases/renew/db/creds/readonlyusers'])('keeps a lease ID under %s', (path) => {
  const lease = `${path}/Xk3vB9qLm2Zt7RwYc5HdN8pA`;
  expect(sanitiseLogText(lease)).toBe(lease);
});
