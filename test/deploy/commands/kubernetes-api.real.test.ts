// Servers: none
import { generateKeyPairSync } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { beforeAll, describe, expect, it } from 'vitest';
import { parseYamlDocument, renderYaml } from '../../../src/core/documents/yaml.ts';
import { createSignerFromPem } from '../../../src/wallet/shares/signing.ts';
import { createNodeRootCertificate } from '../../../src/wallet/tls/root-certificate.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { forged } from '../../support/forge.ts';
import { at } from '../../support/http.ts';
import { type ApiServer, startApiServer } from '../../support/kubernetes.ts';
import { startQuorate } from '../../support/quorate.ts';

const [server = '', etcd = ''] = [forged('kubernetes', 'kube-apiserver'), forged('kubernetes', 'etcd')];
const PATHS: Readonly<Record<string, string>> = {
  ServiceAccount: '/api/v1/namespaces/NAMESPACE/serviceaccounts',
  ConfigMap: '/api/v1/namespaces/NAMESPACE/configmaps',
  Service: '/api/v1/namespaces/NAMESPACE/services',
  Pod: '/api/v1/namespaces/NAMESPACE/pods',
  Namespace: '/api/v1/namespaces',
  StatefulSet: '/apis/apps/v1/namespaces/NAMESPACE/statefulsets',
  PodDisruptionBudget: '/apis/policy/v1/namespaces/NAMESPACE/poddisruptionbudgets',
  NetworkPolicy: '/apis/networking.k8s.io/v1/namespaces/NAMESPACE/networkpolicies',
};

describe.skipIf(server === '' || etcd === '')('a Kubernetes API server', () => {
  let api: ApiServer;
  let folder: string;

  beforeAll(async () => {
    [api, folder] = await Promise.all([startApiServer({ server, etcd }), temporaryFolder()]);
    await writeFile(join(folder, 'ca.pem'), 'PEM\n');
    const names = ['north', 'south'];
    const each = (make: (name: string, index: number) => object): object =>
      Object.fromEntries(names.map((name, index) => [name, make(name, index)]));
    const role = (name: string): object => ({
      'method': 'kubernetes',
      'service-account': 'quorate-node',
      'service-account-namespace': `treasury-${name}`,
      'audience': 'vault',
    });
    const pinned = await Promise.all(
      names.map(async (name) => {
        const { privateKey } = generateKeyPairSync('ed25519');
        const signer = createSignerFromPem(privateKey.export({ type: 'pkcs8', format: 'pem' }).toString());
        const host = `quorate-node-0.quorate-node.treasury-${name}`;
        return {
          'signing-key': signer.key,
          'tls-root': await createNodeRootCertificate('treasury', name, signer, [host]),
        };
      }),
    );
    const config = {
      clusters: each((name, index) => ({
        peers: [{ name, address: `https://10.${index}.0.5:8200` }],
        ca: 'ca.pem',
      })),
      wallets: {
        treasury: {
          threshold: 2,
          nodes: each((name, index) => ({ cluster: name, ...pinned[index], role: role(name) })),
        },
      },
    };
    await writeFile(join(folder, 'quorate.yaml'), renderYaml(config));
  });

  /** @returns the reply to each manifest, created as one would with `kubectl apply`, after a trial. */
  const create = async (text: string): Promise<void> => {
    const manifest = parseYamlDocument(text, v.unknown(), { file: 'manifest' });
    const [kind, namespace] = [at(manifest, 'kind'), at(manifest, 'metadata', 'namespace')].map(String);
    const path = (PATHS[kind ?? ''] ?? '').replace('NAMESPACE', namespace ?? '');
    for (const how of ['fieldValidation=Strict&dryRun=All', 'fieldValidation=Strict']) {
      const { status, warnings, body } = await api.send('POST', `${path}?${how}`, text);
      expect({ kind, status, warnings, said: at(body, 'message') }).toEqual({ kind, status: 201, warnings: [] });
    }
  };

  it.each([
    { what: 'in one cluster, with TLS', args: ['--node', 'north', '--tls', '--', 'mpc-node'], node: 'north' },
    {
      what: 'in several, idle',
      args: ['--node', 'south', '--node-network', 'north=10.8.0.0/28', '--maintenance'],
      node: 'south',
    },
  ])('takes all manifests of nodes $what, and admits their pods', async ({ args, node }) => {
    const words = ['deploy', 'kubernetes', 'treasury', '--image', 'mpc@sha256:00', '--port', '7000'];
    const made = await startQuorate([...words, ...args], { cwd: folder }).ended;
    expect(made.status, made.stderr).toBe(0);
    for (const text of made.stdout.split('\n---\n')) await create(text);

    // The controller that makes pods is not here: this is what it would ask for.
    const namespace = `treasury-${node}`;
    const sets = await api.send('GET', `/apis/apps/v1/namespaces/${namespace}/statefulsets/quorate-node`);
    const spec = at(sets.body, 'spec', 'template', 'spec') as { volumes: object[] };
    const home = { name: 'home', persistentVolumeClaim: { claimName: 'home-quorate-node-0' } };
    const pod = {
      ...{ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'quorate-node-0', namespace } },
      spec: { ...spec, volumes: [...spec.volumes, home] },
    };
    await create(JSON.stringify(pod));
    const loose = { ...pod, metadata: { name: 'loose', namespace }, spec: { ...pod.spec, hostNetwork: true } };
    const refused = await api.send('POST', `/api/v1/namespaces/${namespace}/pods`, JSON.stringify(loose));
    expect([refused.status, at(refused.body, 'message')]).toEqual([403, expect.stringContaining('PodSecurity')]);
  });
});
