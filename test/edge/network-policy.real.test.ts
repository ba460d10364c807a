// Servers: none
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { forged } from '../support/forge.ts';
import { at } from '../support/http.ts';
import { startApiServer } from '../support/kubernetes.ts';
import { quorate } from '../support/quorate.ts';

const [server = '', etcd = ''] = [forged('kubernetes', 'kube-apiserver'), forged('kubernetes', 'etcd')];
const PORTS = (reply: unknown, rule: number): unknown[] => {
  const ports = at(reply, 'spec', 'ingress', rule, 'ports') as object[];
  return ports.map((one) => at(one, 'port'));
};

describe.skipIf(server === '' || etcd === '')('the policy for servers that are pods', () => {
  it('is taken by a Kubernetes API server, and lets in the proxies and the other servers', async () => {
    const [api, folder] = await Promise.all([startApiServer({ server, etcd }), temporaryFolder()]);
    const config = {
      clusters: { prod: { peers: [{ name: 'a', address: 'https://a.example:8200' }] } },
      edge: { prod: { proxies: ['10.0.0.9'], pods: { namespace: 'openbao', labels: { app: 'openbao' } } } },
    };
    await writeFile(join(folder, 'quorate.yaml'), renderYaml(config));
    const made = await quorate(['deploy', 'haproxy', '--output', 'made'], { cwd: folder });
    expect([made.status, made.stderr]).toEqual([0, '']);
    const namespace = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'openbao' } };
    await api.send('POST', '/api/v1/namespaces', JSON.stringify(namespace));
    const path = '/apis/networking.k8s.io/v1/namespaces/openbao/networkpolicies?fieldValidation=Strict';
    const reply = await api.send('POST', path, await readFile(join(folder, 'made/network-policy.yaml'), 'utf8'));
    expect([reply.status, reply.warnings]).toEqual([201, []]);
    expect(at(reply.body, 'spec', 'ingress', 0, 'from')).toEqual([{ ipBlock: { cidr: '10.0.0.9/32' } }]);
    expect([PORTS(reply.body, 0), PORTS(reply.body, 1)]).toEqual([[8210], [8200, 8201, 8211]]);
  });
});
