import { resolve } from 'node:path';
import { isIP } from 'node:net';
import type { WalletConfig } from '../../config/config.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readCertificates } from '../../core/certificates.ts';
import {
  getPodHostName,
  type KubernetesOptions,
  type KubernetesManifest,
  buildMpcNodeKubernetesManifests,
} from '../kubernetes.ts';
import type { MpcNodeDeployment } from '../mpc-node-environment-variables.ts';
import { resolveMpcNodeAuth } from '../../config/wallets.ts';
import { defineCommand } from '../../cli/command.ts';
import { parseIntegerOption } from '../../cli/integer-option.ts';
import { nodeDeploymentOptions, loadNodeDeployments } from './load-mpc-node-deployments.ts';

type NodeConfig = WalletConfig['nodes'][string];

/** `quorate deploy kubernetes WALLET -- COMMAND`: generates a namespace, workload and network policies per node. */
export const command = defineCommand({
  arguments: [
    { name: 'WALLET', description: 'name of a wallet in quorate.yaml' },
    { name: 'COMMAND', optional: true, variadic: true, description: "the MPC node's program, after --" },
  ],
  options: {
    ...nodeDeploymentOptions,
    'node': { value: 'NAME', repeat: true, description: 'only this MPC node; can be repeated' },
    'image': { value: 'IMAGE', description: "container image with quorate and the MPC node's program, by digest" },
    'port': { value: 'N', description: 'port for traffic between MPC nodes' },
    'maintenance': {
      description: 'generate pods that do not start the MPC program, to enroll the nodes and store their first shares',
    },
    'server-network': {
      value: 'NODE=CIDR',
      repeat: true,
      description: "network of an MPC node's Vault server; not needed if quorate.yaml has its IP address",
    },
    'node-network': {
      value: 'NODE=CIDR',
      repeat: true,
      description: 'source network of an MPC node that runs in another Kubernetes cluster',
    },
    'dns-network': {
      value: 'CIDR',
      repeat: true,
      description: 'network of additional DNS servers, besides cluster DNS and NodeLocal DNSCache (169.254.20.10)',
    },
    'memory': { value: 'SIZE', description: 'memory limit of each pod (default: 1Gi)' },
    'without-probes': { description: 'omit health probes, for a program that does not listen on --port' },
  },
  examples: [
    {
      command: 'quorate deploy kubernetes treasury --image "$IMAGE" --port 7000 -- mpc-node',
      text: 'print manifests for all MPC nodes; review them before you apply them',
    },
  ],
  async run(context, values, [name = '', ...program]) {
    const { known, all } = await loadNodeDeployments(
      context,
      name,
      values.maintenance === true && program.length === 0 ? undefined : program,
      values,
    );
    const { image } = values;
    if (image === undefined || !/^[\w./:@-]+$/.test(image))
      throw new QuorateError('usage', '--image requires a container image name');
    const port = parseIntegerOption(values.port, '--port');
    const memory = values.memory ?? '1Gi';
    if (!/^[1-9]\d{0,9}(?:[KMGT]i|[kMGT])?$/.test(memory))
      throw new QuorateError('usage', '--memory takes a size such as 1Gi');
    const nodes = all.map(({ node }) => node);
    const networks = parseNodeNetworks('--server-network', values['server-network'] ?? []);
    const elsewhere = parseNodeNetworks('--node-network', values['node-network'] ?? []);
    if (![...elsewhere.keys()].every((node) => nodes.includes(node))) {
      throw new QuorateError('usage', '--node-network names an MPC node that is not in the wallet', {
        hint: `Nodes of this wallet: ${nodes.join(', ')}.`,
      });
    }
    if (values.tls === true) await assertRootsCoverPodHosts(all.filter(({ node }) => !elsewhere.has(node)));
    const dns = values['dns-network'] ?? [];
    if (!dns.every(isNetwork)) throw new QuorateError('usage', '--dns-network takes a network such as 10.0.0.10/32');
    const selectedNodes = values.node ?? nodes;
    const manifests: KubernetesManifest[] = [];
    for (const node of selectedNodes) {
      const deployment = all.find((one) => one.node === node);
      const config = known.config.nodes[node];
      if (deployment === undefined || config === undefined)
        throw new QuorateError('usage', `the wallet ${name} has no such node`);
      const baseOptions = {
        ...{ image, port, elsewhere, dns, memory, networks: networks.get(node) ?? [] },
        ...{ maintenance: values.maintenance === true, probes: values['without-probes'] !== true },
      };
      const options = await buildKubernetesOptions(context, deployment, config, baseOptions);
      manifests.push(
        ...buildMpcNodeKubernetesManifests(
          deployment,
          all.filter((one) => one !== deployment),
          options,
        ),
      );
    }
    const unreachable = nodes.filter((node) => !selectedNodes.includes(node) && !elsewhere.has(node));
    if (unreachable.length > 0) {
      context.output.warn(
        `${unreachable.join(', ')} will be reachable only within the same Kubernetes cluster; use --node-network for nodes in another cluster`,
      );
    }
    const { renderYaml } = await import('../../core/documents/yaml.ts');
    context.output.result({ manifests }, () =>
      manifests
        .map((one) => renderYaml(one).trimEnd())
        .join('\n---\n')
        .split('\n'),
    );
    return undefined;
  },
});

/** Checks that each node's root certificate covers the host name that its Service gives the pod. */
async function assertRootsCoverPodHosts(deployments: readonly MpcNodeDeployment[]): Promise<void> {
  const { verifyNodeRootCertificate } = await import('../../wallet/tls/root-certificate.ts');
  for (const deployment of deployments) {
    const { wallet, node, signingKeys, tlsRoots } = deployment;
    const { names } = await verifyNodeRootCertificate(
      wallet,
      node,
      signingKeys.get(node) ?? '',
      tlsRoots?.get(node) ?? '',
    );
    const host = getPodHostName(deployment);
    if (names.includes(host)) continue;
    throw new QuorateError(
      'policy',
      `${node}'s TLS root certificate (tls-root) does not cover the node's Kubernetes host name, ${host}`,
      {
        hint: `Recreate the certificate on ${node}: quorate node tls ${wallet} --root --name ${host}`,
      },
    );
  }
}

async function buildKubernetesOptions(
  context: CommandContext,
  { node, wallet, addresses }: MpcNodeDeployment,
  { cluster, role, auth }: NodeConfig,
  {
    networks,
    ...urlPort
  }: Omit<KubernetesOptions, 'server' | 'login' | 'ca'> & { readonly networks: readonly string[] },
): Promise<KubernetesOptions> {
  const login = resolveMpcNodeAuth(wallet, node, { role, auth });
  if (login === undefined || role?.method !== 'kubernetes') {
    throw new QuorateError('usage', `${node} has no Kubernetes auth role in quorate.yaml`, {
      hint: 'role: { method: kubernetes, service-account: quorate-node, service-account-namespace: WALLET-NODE, audience: ... }',
    });
  }
  const matchesServiceAccount =
    role['service-account'] === 'quorate-node' && role['service-account-namespace'] === `${wallet}-${node}`;
  if (!matchesServiceAccount) {
    throw new QuorateError('policy', `${node}'s role is not bound to the service account that the manifests use`, {
      hint: `Set service-account: quorate-node, service-account-namespace: ${wallet}-${node}.`,
    });
  }
  const urls = addresses.map((address) => new URL(address));
  const hosts = urls.map(({ hostname }) => hostname.replace(/^\[|\]$/g, ''));
  const hostNetworks = hosts.map((host) => `${host}/${isIP(host) === 4 ? '32' : '128'}`);
  const serverNetworks = networks.length > 0 ? networks : hostNetworks;
  if (networks.length === 0 && hosts.some((host) => isIP(host) === 0)) {
    throw new QuorateError(
      'usage',
      `the network of ${node}'s server is unknown: specify --server-network ${node}=CIDR`,
      {
        hint: 'Use an IP range: network policies do not support host names.',
      },
    );
  }
  const ca = (await context.config())?.clusters[cluster]?.ca;
  if (ca === undefined) {
    throw new QuorateError(
      'usage',
      `the manifests need a CA certificate, but ${node}'s cluster has no ca in quorate.yaml`,
    );
  }
  return {
    ...urlPort,
    server: {
      networks: serverNetworks,
      ports: [...new Set(urls.map(getServerPort))],
    },
    login: { mount: login.mount, role: login.role, audience: role.audience },
    ca: await readCertificates(resolve(context.cwd, ca)),
  };
}

function getServerPort({ port, protocol }: URL): number {
  if (port !== '') return Number(port);
  return protocol === 'http:' ? 80 : 443;
}

function parseNodeNetworks(option: string, entries: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const networks = new Map<string, string[]>();
  for (const entry of entries) {
    const [, node, network = ''] = /^([a-z0-9-]+)=(.+)$/.exec(entry) ?? [];
    if (node === undefined || !isNetwork(network)) throw new QuorateError('usage', `${option} takes NODE=CIDR`);
    networks.set(node, [...(networks.get(node) ?? []), network]);
  }
  return networks;
}

function isNetwork(text: string): boolean {
  const [address = '', length = ''] = text.split('/');
  const bits = { 0: -1, 4: 32, 6: 128 }[isIP(address)] ?? -1;
  return /^\d{1,3}$/.test(length) && Number(length) <= bits;
}
