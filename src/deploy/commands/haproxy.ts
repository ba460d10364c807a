import { join, resolve } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import { chooseCluster } from '../../config/config.ts';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { resolveEdgeProxyTopology, type EdgeProxyTopology, formatHostPort } from '../../edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../edge/haproxy-config.ts';
import { renderListenerStanza } from '../../edge/listener-stanzas.ts';
import { buildServerNetworkPolicy } from '../../edge/network-policy.ts';
import { buildRateLimitQuotaRequests } from '../../edge/quotas.ts';
import { renderBlocklistMap, BLOCKLIST_TEST_ENTRY_NAME, BLOCKLIST_TEST_ADDRESS } from '../../edge/blocklist.ts';

/** `quorate deploy haproxy`: generates a cluster's edge configuration, to be reviewed before it is installed. */
export const command = defineCommand({
  options: {
    cluster: { value: 'NAME', description: 'the cluster to use, if quorate.yaml has several' },
    crowdsec: { description: 'also generate CrowdSec files that ban brute-force clients' },
    output: { value: 'DIR', description: 'write the files to this folder instead of printing them' },
  },
  examples: [
    {
      command: 'quorate deploy haproxy',
      text: 'print haproxy.cfg, listener stanzas and rate limits, with safe defaults',
    },
    { command: 'quorate deploy haproxy --cluster prod-eu --output edge', text: 'write the same files to a new folder' },
  ],
  async run(context, values) {
    const { output, cwd } = context;
    const config = await context.config();
    if (config === undefined) {
      throw new QuorateError('cluster-unknown', 'no quorate.yaml found', {
        hint: 'Run quorate adopt to create one for an existing cluster, or pass --config FILE.',
      });
    }
    const { name, cluster } = chooseCluster(config, values.cluster);
    const edge = resolveEdgeProxyTopology(config, name, cluster);
    const files = { ...(await renderEdgeFiles(edge)), ...(values.crowdsec === true ? await crowdsecFiles() : {}) };
    if (edge.proxies.length === 0) {
      output.warn(
        `no proxy is authorised yet: add the proxies' addresses, as the servers see them, to quorate.yaml (edge: ${name}: proxies)`,
      );
    }
    const listeners = new Set(edge.frontends.map(({ host, port }) => formatHostPort(host, port)));
    if (listeners.size < edge.frontends.length) {
      output.warn(
        `several peers have the same backend address and port: give each peer a different one (edge: ${name}: servers)`,
      );
    }
    if (values.output === undefined) {
      output.result({ files }, () =>
        Object.entries(files).flatMap(([file, text]) => [`# ---- ${file} ----`, ...text.split('\n')]),
      );
      return undefined;
    }
    const folder = resolve(cwd, values.output);
    await ensurePrivateFolder(folder);
    for (const [file, text] of Object.entries(files)) await writeNewFile(join(folder, file), text);
    output.result({ folder, files: Object.keys(files) }, () =>
      Object.keys(files).map((file) => `${output.paint.good('ok')}    ${join(folder, file)}`),
    );
    return undefined;
  },
});

async function renderEdgeFiles(edge: EdgeProxyTopology): Promise<Readonly<Record<string, string>>> {
  const { renderYaml } = await import('../../core/documents/yaml.ts');
  const plan = buildRateLimitQuotaRequests(edge).map((write) => ({ action: 'write', ...write }));
  const policy = buildServerNetworkPolicy(edge);
  const comment =
    'For quorate root-token --plan. Each peer counts each client address separately.\nEvery address gets the rate of the network with the most nodes.';
  return {
    'haproxy.cfg': renderHaproxyConfig(edge),
    ...(edge.refuses
      ? { 'refused.map': renderBlocklistMap(new Map([[BLOCKLIST_TEST_ENTRY_NAME, [BLOCKLIST_TEST_ADDRESS]]])) }
      : {}),
    ...Object.fromEntries(
      edge.frontends.map((frontend) => [`listener-${frontend.peer}.hcl`, renderListenerStanza(frontend, edge)]),
    ),
    'quotas.yaml': renderYaml(plan, { comment }),
    ...(policy === undefined ? {} : { 'network-policy.yaml': renderYaml(policy) }),
  };
}

async function crowdsecFiles(): Promise<Readonly<Record<string, string>>> {
  const [{ renderYaml }, { CROWDSEC_FILES }] = await Promise.all([
    import('../../core/documents/yaml.ts'),
    import('../../edge/crowdsec.ts'),
  ]);
  return Object.fromEntries(Object.entries(CROWDSEC_FILES).map(([file, content]) => [file, renderYaml(content)]));
}
