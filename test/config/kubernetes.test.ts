import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Config, loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../support/cluster.ts';

const kubernetes = { context: 'arn:aws:eks:eu-west-1:1:cluster/prod', namespace: 'vault', selector: 'app in (a,b),!c' };

async function load(prod: object): Promise<Config> {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  await writeFile(file, renderYaml({ clusters: { prod } }));
  return loadConfig(file);
}

it('takes a cluster in Kubernetes without peers', async () => {
  expect((await load({ kubernetes })).clusters['prod']).toMatchObject({ kubernetes, peers: [] });
});

it.each([
  [{}, 'either peers or kubernetes'],
  [{ kubernetes, peers: [{ name: 'a', address: 'https://a.example' }] }, 'either peers or kubernetes'],
  [{ kubernetes: { namespace: 'vault', selector: 'app=vault' } }, 'context'],
  [{ kubernetes: { ...kubernetes, selector: '' } }, 'a label selector'],
  [{ kubernetes, proxy: 'http://proxy.example:3128' }, 'proxy cannot be combined'],
  [{ kubernetes: { ...kubernetes, 'accept-plaintext': true }, ca: 'ca.pem' }, 'turns TLS off'],
])('refuses the cluster %j', async (prod, text) => {
  const message: unknown = expect.stringContaining(text);
  await expect(load(prod)).rejects.toMatchObject({ code: 'document-invalid', faults: [{ message }] });
});
