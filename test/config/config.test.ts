import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { codeOf } from '../support/errors.ts';

async function loadWithServerName(name: string): ReturnType<typeof loadConfig> {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  const peers = [{ 'name': 'vault-0', 'address': 'https://127.0.0.1:8200', 'server-name': name }];
  await writeFile(file, renderYaml({ clusters: { prod: { peers } } }));
  return loadConfig(file);
}

it('takes a server name as long as DNS allows', async () => {
  const longest = `${'vault-internal.'.repeat(16)}cluster.local`;
  expect(longest).toHaveLength(253);
  expect((await loadWithServerName(longest)).clusters['prod']?.peers[0]?.['server-name']).toBe(longest);
  expect(await codeOf(loadWithServerName(`a${longest}`))).toBe('document-invalid');
});

it.each(['countries', 'trial'])('says that the blocklist name %s is reserved', async (name) => {
  const file = join(await temporaryFolder(), 'quorate.yaml');
  const clusters = { prod: { peers: [{ name: 'a', address: 'https://127.0.0.1:8200' }] } };
  await writeFile(file, renderYaml({ clusters, edge: { prod: { refuse: { lists: { [name]: { file: 'a.txt' } } } } } }));
  await expect(loadConfig(file)).rejects.toMatchObject({
    faults: expect.arrayContaining([
      expect.objectContaining({ message: expect.stringContaining('reserved') as string }),
    ]) as unknown,
  });
});
