import { beforeAll, describe, expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { createWatchRules } from '../../../src/watch/create-rules.ts';
import { classifyRequest, lookUpRequestCategory } from '../../../src/watch/rules/classify-request.ts';
import { AuditLogWatcher } from '../../../src/watch/watcher.ts';
import { sharedCluster } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { mountKv } from '../../support/kv.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { callerOf } from '../support.ts';

/** OpenBao ships the others as plugins. */
const ENGINES = [
  ...['transit', 'pki', 'database', 'ssh', 'totp', 'rabbitmq', 'kubernetes'],
  ...(FLAVOUR === 'vault' ? ['ldap', 'aws', 'gcp', 'azure', 'consul', 'nomad'] : []),
];
const AUTH_METHODS = [
  ...['approle', 'userpass', 'cert', 'jwt', 'oidc', 'kubernetes'],
  ...(FLAVOUR === 'vault' ? ['ldap', 'github', 'okta', 'radius', 'kerberos', 'aws', 'gcp', 'azure'] : []),
];
const OPERATIONS: Readonly<Record<string, string>> = { get: 'read', post: 'update', patch: 'patch', delete: 'delete' };
/** OpenAPI does not mark the reads that hand out keys or change something, so they are found by their names. */
const EXPORTING = /export|backup|snapshot|pprof|\braw\b|\brotate\b/;

describe(`the table of API paths, against the OpenAPI document of ${SERVER}`, () => {
  const shared = sharedCluster({ peers: 1 });
  let requests: AuditEntry[] = [];

  beforeAll(async () => {
    const call = callerOf(shared());
    await mountKv(shared(), 'kv');
    for (const type of ENGINES) await call('POST', `sys/mounts/${type}`, { body: { type } });
    for (const type of AUTH_METHODS) await call('POST', `sys/auth/${type}`, { body: { type } });
    const paths = at(await call('GET', 'sys/internal/specs/openapi'), 'paths') as Record<string, object>;
    requests = Object.entries(paths).flatMap(([template, methods]) => {
      const path = template.slice(1).replaceAll(/\{[^}]+\}/g, 'name');
      const [mount = '', type = ''] = /^(?:auth\/)?([^/]+)\//.exec(path) ?? [];
      return Object.keys(methods).flatMap((method): AuditEntry[] => {
        const operation = OPERATIONS[method];
        if (operation === undefined || (operation === 'read' && !EXPORTING.test(path))) return [];
        const request = { operation, path, mount_point: mount, mount_type: type, remote_address: '10.0.0.1' };
        return [
          { type: 'response', time: new Date().toISOString(), request: { ...request, data: { max_versions: 1 } } },
        ];
      });
    });
  });

  const describeEach = (entries: readonly AuditEntry[]): string[] =>
    entries.map(({ request }) => `${request.operation} ${request.path}`);

  it('classifies every path that writes or exports', () => {
    expect(requests.length).toBeGreaterThan(400);
    expect(describeEach(requests.filter((entry) => lookUpRequestCategory(entry) === undefined))).toEqual([]);
  });

  it('leads to exactly one alert for each administrative path, and to none for ordinary use', () => {
    const wrong = requests.filter((entry) => {
      const watcher = new AuditLogWatcher({ rules: createWatchRules(), tell: () => undefined });
      watcher.see({ entry, at: Date.now() }, { log: 'audit.log' });
      return watcher.open.length !== (classifyRequest(entry) === 'use' ? 0 : 1);
    });
    expect(describeEach(wrong)).toEqual([]);
  });
});
