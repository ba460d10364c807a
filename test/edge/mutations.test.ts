import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { resolveEdgeProxyTopology, type EdgeProxyTopology } from '../../src/edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../src/edge/haproxy-config.ts';
import { renderListenerStanza } from '../../src/edge/listener-stanzas.ts';
import { buildRateLimitQuotaRequests } from '../../src/edge/quotas.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { appliesTo, HAPROXY_RULES, LISTENER_RULES, parseLines, QUOTA_MUTATIONS } from './mutations.ts';

/** An edge with every feature that adds lines. */
async function describeFullEdge(): Promise<EdgeProxyTopology> {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  const peers = ['a', 'b'].map((name, index) => ({
    name,
    'address': `https://edge.example:${8201 + index}`,
    'server-name': 'vault.example',
  }));
  const edge = {
    proxies: ['10.0.0.9'],
    servers: { a: { address: '10.0.0.1' }, b: { address: 'b.example' } },
    networks: [{ network: '10.1.0.0/16', nodes: 5 }],
    refuse: { lists: { some: { file: 'some.txt' } } },
    clients: { paths: ['kv/data/app/*', 'pki/issue/web'] },
    limits: { logins: { paths: ['auth/approle'] }, credentials: { paths: ['database/creds/*'] } },
  };
  await writeFile(file, renderYaml({ clusters: { prod: { peers } }, edge: { prod: edge } }));
  const config = await loadConfig(file);
  return resolveEdgeProxyTopology(config, 'prod', config.clusters['prod']!);
}

describe('the mutations of the generated configuration', () => {
  it.each([
    ['haproxy.cfg', HAPROXY_RULES, renderHaproxyConfig],
    ['the listeners', LISTENER_RULES, (edge: EdgeProxyTopology) => renderListenerStanza(edge.frontends[0]!, edge)],
  ])('have exactly one rule for each line of %s, and no unused rule', async (_, rules, render) => {
    const lines = parseLines(render(await describeFullEdge()));
    expect(lines.filter((line) => rules.filter((rule) => appliesTo(rule, line)).length !== 1)).toEqual([]);
    expect(rules.filter((rule) => !lines.some((line) => appliesTo(rule, line)))).toEqual([]);
  });

  it('have no rule for a new line, or for a new option in a known line', async () => {
    const config = renderHaproxyConfig(await describeFullEdge())
      .replace('  mode tcp', '  mode tcp\n  retries 9')
      .replace('verify required ssl-min-ver', 'verify required ca-ignore-err all ssl-min-ver');
    const unknown = parseLines(config).filter((line) => !HAPROXY_RULES.some((rule) => appliesTo(rule, line)));
    expect(unknown.map(({ text }) => text)).toEqual(['retries 9', expect.stringContaining('ca-ignore-err')]);
  });

  it('cover each field of the quotas', async () => {
    const fields = buildRateLimitQuotaRequests(await describeFullEdge()).flatMap(({ data }) => Object.keys(data));
    expect(new Set(fields)).toEqual(new Set(Object.keys(QUOTA_MUTATIONS)));
  });
});
