import { describe, expect, it } from 'vitest';
import type { AuditEntry } from '../../src/vault/audit/entry.ts';
import { PendingRequestBuffer } from '../../src/watch/requests-awaiting-response.ts';

const SOURCE = { log: 'audit.log' };
const entry = (type: AuditEntry['type'], id: string, path = 'kv/a', more: object = {}): AuditEntry => ({
  type,
  time: new Date(0).toISOString(),
  request: { id, operation: 'delete', path },
  ...more,
});

function start(): { requests: PendingRequestBuffer; evaluated: string[]; add: (one: AuditEntry) => void } {
  const evaluated: string[] = [];
  const requests = new PendingRequestBuffer(({ entry: { type, request } }) => evaluated.push(`${type} ${request.id}`));
  const add = (one: AuditEntry): void => {
    requests.add({ entry: one, at: 0 }, SOURCE, 0);
  };
  return { requests, evaluated, add };
}

describe('a request', () => {
  it('is evaluated once, by its response', () => {
    const { requests, evaluated, add } = start();
    add(entry('request', '1'));
    add(entry('response', '1'));
    requests.expire(Infinity);
    expect(evaluated).toEqual(['response 1']);
  });

  it('without a response is evaluated when the response is overdue', () => {
    const { requests, evaluated, add } = start();
    add(entry('request', 'slow'));
    add(entry('request', 'device', 'sys/audit/file'));
    add(entry('request', 'seal', 'sys/seal'));
    add(entry('request', 'quota', 'auth/a/login', { error: 'request path "auth/a/login": rate limit quota exceeded' }));
    expect(evaluated.splice(0)).toEqual(['request seal', 'request quota']);
    requests.expire(90_000);
    expect(evaluated.splice(0)).toEqual(['request device']);
    requests.expire(120_000);
    expect(evaluated).toEqual(['request slow']);
  });

  it('is evaluated early if too many are waiting', () => {
    const { evaluated, add } = start();
    for (let id = 0; id < 5002; id += 1) add(entry('request', id.toString()));
    expect(evaluated).toEqual(['request 0', 'request 1']);
  });

  it('survives a restart, without the secrets of a device with log_raw', () => {
    const before = start();
    const request = {
      id: '1',
      operation: 'update',
      path: 'kv/a',
      client_token: 'canary',
      data: { password: 'canary' },
    };
    before.add(entry('request', '1', '', { request, auth: { client_token: 'canary', display_name: 'ada' } }));
    const saved = JSON.stringify(before.requests.save());
    expect(saved).not.toContain('canary');
    const after = start();
    after.requests.restore(JSON.parse(saved), 0);
    after.requests.expire(Infinity);
    expect(after.evaluated).toEqual(['request 1']);
  });
});
