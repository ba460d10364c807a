import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import { parseYamlDocument, renderYaml } from '../../src/core/documents/yaml.ts';
import { buildDatabasePolicies } from '../../src/database/setup/policies.ts';
import { databaseSetupSchema } from '../../src/database/setup/schema.ts';
import { type ProxyPathAllowlist, buildAllowlist, matchesPathPatterns } from '../../src/edge/allowlist.ts';
import { resolveEdgeProxyTopology, type EdgeProxyTopology } from '../../src/edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../src/edge/haproxy-config.ts';
import { renderNodePolicy } from '../../src/wallet/setup/policies.ts';
import { setupOf } from '../support/broker.ts';
import { temporaryFolder } from '../support/cluster.ts';

async function loadEdge(edge: object, cluster: object = {}, wallets: object = {}): Promise<EdgeProxyTopology> {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  const peers = [{ name: 'a', address: 'https://10.0.0.1:8200' }];
  const clusters = { prod: { peers, ...cluster }, other: { peers } };
  await writeFile(file, renderYaml({ clusters, wallets, edge: { prod: { clients: {}, ...edge } } }));
  const config = await loadConfig(file);
  return resolveEdgeProxyTopology(config, 'prod', config.clusters['prod']!);
}

/** Returns the paths of a policy that the frontend refuses for one of their capabilities. */
function findBlocked({ anyMethod, getOnly }: ProxyPathAllowlist, policy: string): readonly string[] {
  const rules = [...policy.matchAll(/path "([^"]+)" \{\s*capabilities = \[([^\]]*)\]/g)];
  expect(rules).not.toEqual([]);
  return rules.flatMap(([, path = '', capabilities = '']) =>
    matchesPathPatterns(/create|update|delete/.test(capabilities) ? anyMethod : [...anyMethod, ...getOnly], path)
      ? []
      : [path],
  );
}

describe("the clients frontend's allowlist", () => {
  it('has the paths that db setup grants to a job, except for the cleanup of idempotency keys', async () => {
    const allowlist = buildAllowlist(await loadEdge({ limits: { credentials: { paths: ['database/creds/read'] } } }));
    const text = renderYaml({ ...setupOf({ engine: 'postgresql' }, 5432), idempotency: true });
    const policies = buildDatabasePolicies(parseYamlDocument(text, databaseSetupSchema, { file: 'setup.yaml' }));
    const blocked = findBlocked(allowlist, `${policies['quorate-db-read']}${policies['quorate-db-read-login']}`);
    expect(blocked.filter((path) => !path.startsWith('quorate-db/metadata/'))).toEqual([]);
    expect(findBlocked(allowlist, policies['quorate-db-database-app-admin'] ?? '')).toContain('database/config/app');
  });

  it("has the paths of this cluster's wallet nodes, and of no other node", async () => {
    const key = `ed25519:${'A'.repeat(43)}=`;
    const nodes = {
      north: { 'cluster': 'prod', 'signing-key': key },
      south: { 'cluster': 'other', 'mount': 'south', 'signing-key': key },
    };
    const allowlist = buildAllowlist(await loadEdge({}, {}, { treasury: { threshold: 2, nodes } }));
    expect(findBlocked(allowlist, renderNodePolicy('mpc', 'treasury'))).toEqual([]);
    expect(findBlocked(allowlist, renderNodePolicy('south', 'treasury'))).toHaveLength(4);
  });

  it('allows and limits a path whose namespace comes in a header', async () => {
    const auth = { 'method': 'approle', 'role-id': 'x', 'secret-id-file': 'y' };
    const edge = await loadEdge({ clients: { paths: ['team/kv/data/*', 'team/*'] } }, { auth, namespace: 'team' });
    const { anyMethod } = buildAllowlist(edge);
    const paths = ['team/auth/approle/login', 'auth/approle/login', 'kv/data/x', 'sys/unseal'];
    expect(paths.map((path) => matchesPathPatterns(anyMethod, path))).toEqual([true, true, true, false]);
    expect(renderHaproxyConfig(edge)).toContain('acl logins path_beg /v1/auth/approle/login\n');
  });
});
