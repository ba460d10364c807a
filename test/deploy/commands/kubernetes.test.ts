import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import type { KubernetesManifest } from '../../../src/deploy/kubernetes.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { quorateHere } from '../../support/quorate.ts';
import { makeWorld } from '../../wallet/shares/simulated-wallet.ts';

// The command only prints manifests: it never connects to these addresses.
it.each([
  ['http://127.0.0.1', 80],
  ['http://127.0.0.1:80', 80],
  ['https://127.0.0.1', 443],
  ['http://127.0.0.1:8200', 8200],
])('deploy kubernetes allows egress to %s on port %i', async (address, port) => {
  const cwd = await temporaryFolder();
  const clusters: Record<string, object> = {};
  const nodes: Record<string, object> = {};
  for (const [name, key] of makeWorld(['north', 'south']).wallet.nodes) {
    clusters[name] = { ca: 'ca.pem', peers: [{ name, address: name === 'north' ? address : 'https://127.0.0.2' }] };
    const account = { 'service-account': 'quorate-node', 'service-account-namespace': `treasury-${name}` };
    nodes[name] = {
      'cluster': name,
      'signing-key': key,
      'role': { method: 'kubernetes', audience: 'vault', ...account },
    };
  }
  await writeFile(join(cwd, 'ca.pem'), 'PEM\n');
  await writeFile(join(cwd, 'quorate.yaml'), renderYaml({ clusters, wallets: { treasury: { threshold: 2, nodes } } }));
  const options = ['--node', 'north', '--image', 'mpc@sha256:00', '--port', '7000', '--format', 'json'];
  const { status, stdout, stderr } = await quorateHere(['deploy', 'kubernetes', 'treasury', ...options, '--', 'mpc'], {
    cwd,
  });
  expect(status, stderr).toBe(0);
  const { manifests } = JSON.parse(stdout) as { manifests: KubernetesManifest[] };
  const policy = manifests.findLast(({ kind }) => kind === 'NetworkPolicy');
  expect(at(policy, 'spec', 'egress', 0, 'ports')).toEqual([{ protocol: 'TCP', port }]);
});
