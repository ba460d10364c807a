import { describe, expect, it } from 'vitest';
import { createConfigDraft } from '../../src/cli/connect-cluster/draft-quorate-yaml.ts';
import { configSchema } from '../../src/config/config.ts';
import { parseYamlDocument, renderYaml } from '../../src/core/documents/yaml.ts';

describe('a draft of quorate.yaml', () => {
  it.each([
    ['vault.example:8200', 'https://vault.example:8200'],
    ['https://vault.example:8200/', 'https://vault.example:8200'],
    ['HTTPS://vault.example:8200', 'https://vault.example:8200'],
    ['https://vault.example:8200 ', 'https://vault.example:8200'],
    ['https://vault.example:8200/?', 'https://vault.example:8200'],
    ['https://vault.example:8200/ui/vault/auth?with=token', 'https://vault.example:8200'],
    ['https://vault.example:443', 'https://vault.example:443'],
    ['unix:///run/vault.sock', 'unix:///run/vault.sock'],
  ])('has the address %j in a form that quorate reads', (address, expected) => {
    const draft = createConfigDraft({ VAULT_ADDR: address }, '/', undefined, (cluster) => cluster);
    const text = renderYaml({ clusters: { prod: draft.servers({}) } });
    const { clusters } = parseYamlDocument(text, configSchema, { file: 'quorate.yaml' });
    expect(clusters['prod']?.peers.map((peer) => peer.address)).toEqual([expected]);
  });
});
