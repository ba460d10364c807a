import { describe, expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { classifyRequest } from '../../../src/watch/rules/classify-request.ts';
import { createWatchRules } from '../../../src/watch/create-rules.ts';
import { AuditLogWatcher } from '../../../src/watch/watcher.ts';

const TIME = '2026-12-24T08:00:00Z';

/** @param request such as `update transit team/a/|keys/k`: operation, mount type, and the path with `|` after its mount. */
function entry(request: string, more: Partial<AuditEntry['request']> = {}): AuditEntry {
  const [operation = '', type = '', path = ''] = request.split(' ');
  const mount = { mount_type: type, mount_point: `${more.namespace?.path ?? ''}${path.split('|')[0]}` };
  const fields = { operation, path: path.replace('|', ''), remote_address: '10.0.0.1', ...mount, ...more };
  return { type: 'response', time: TIME, auth: { display_name: 'ada' }, request: fields };
}

const SERIAL = 'a'.repeat(40);

describe('a request', () => {
  it.each([
    ['read transit team/keys/|export/encryption-key/pay', 'export-key'],
    ['read transit transit/|export/public-key/pay', 'use'],
    ['update transit export/|encrypt/pay', 'use'],
    ['update pki pki/|root/generate/exported', 'export-key'],
    ['update pki pki/|issuers/generate/intermediate/exported', 'export-key'],
    ['update pki pki/|issue/sign-intermediate', 'use'],
    ['update approle auth/login/|role/login', 'login'],
    ['update approle auth/a/role/|login', 'use'],
    ['update kv kv/|roles/a', 'use'],
    ['update system sys/|added-in-a-later-version', 'server'],
    ['update transit transit/|added-in-a-later-version', 'engine'],
    ['update plugin-x auth/x/|anything', 'login'],
    ['update plugin-x x/|accounts/a/sign', 'use'],
    ['update plugin-x x/|config', 'engine'],
    ['update cert auth/cert/|crls/company', 'use'],
    ['delete cert auth/cert/|crls/company', 'login'],
    [`delete cert auth/cert/|crls/keys-${SERIAL}-1700000000`, 'use'],
    [`delete cert auth/cert/|crls/keys-${SERIAL}-1900000000`, 'login'],
  ])('%s is classified as %s', (request, action) => {
    expect(classifyRequest(entry(request))).toBe(action);
    expect(classifyRequest(entry(request, { namespace: { path: 'team/' } }))).toBe(action);
  });

  it('for config is a secret in a KV engine of version 1', () => {
    expect(classifyRequest(entry('update kv kv/|config', { data: { password: 'hmac' } }))).toBe('use');
    expect(classifyRequest(entry('update kv kv/|config', { data: { max_versions: 1 } }))).toBe('engine');
  });
});

function alertsFor(...entries: readonly AuditEntry[]): string[] {
  const watcher = new AuditLogWatcher({ rules: createWatchRules(), tell: () => undefined });
  for (const one of entries) watcher.see({ entry: one, at: Date.parse(TIME) }, { log: 'audit.log' });
  return watcher.open.map(({ finding }) => `${finding.rule}: ${finding.what}`);
}

describe('changes by one identity', () => {
  const policy = (id: string, operation: string, text?: string): AuditEntry =>
    entry(`${operation} system sys/|policies/acl/ci`, { id, data: { policy: text } });

  it('are separate alerts unless operation, path and content are the same', () => {
    const changes = [policy('1', 'update', 'a'), policy('2', 'update', 'a'), policy('3', 'update', 'b')];
    expect(alertsFor(...changes, policy('4', 'delete'))).toHaveLength(3);
  });

  it('are one alert when two audit devices log them with different HMACs', () => {
    expect(alertsFor(policy('1', 'update', 'hmac-a'), policy('1', 'update', 'hmac-b'))).toHaveLength(1);
  });

  it('do not hide a critical one behind the limit of open alerts', () => {
    const flood = Array.from({ length: 250 }, (_, index) => policy(index.toString(), 'update', index.toString()));
    const alerts = alertsFor(...flood, entry('delete system sys/|audit/file'), policy('last', 'delete'));
    expect(alerts).toContain('configuration: audit changed: delete sys/audit/file');
  });
});

it.each([
  ['update system sys/|config/auditing/request-headers/a', 'configuration: audit changed'],
  ['update system sys/|plugins/catalog/secret/a', 'configuration: plugin changed'],
  ['update system sys/|policy/a', 'configuration: policy changed'],
  ['update system sys/|config/group-policy-application', 'configuration: login changed'],
  ['update identity identity/|entity', 'configuration: login changed'],
  ['update token auth/token/|roles/a', 'configuration: login changed'],
  ['update system sys/|remount', 'configuration: mount changed'],
  ['update system sys/|quotas/rate-limit/a', 'configuration: server changed'],
  ['read system sys/|storage/raft/snapshot', 'privileged-path: a snapshot of everything'],
  ['read system sys/|pprof/heap', "privileged-path: the server's memory"],
  ['update system sys/|storage/raft/remove-peer', 'privileged-path: a peer removed'],
  ['update token auth/token/|create-orphan', 'privileged-path: a token that outlives its maker'],
  ['update system sys/|step-down', 'privileged-path: the leader stepped down'],
])('%s keeps the text that released exceptions match by about', (request, text) => {
  const { operation, path } = entry(request).request;
  expect(alertsFor(entry(request))).toEqual([`${text}: ${operation} ${path}`]);
});
