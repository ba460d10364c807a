import { expect, it } from 'vitest';
import { formatSealStanzas } from '../../../../src/ceremony/kinds/migrate-seal/migrate-peer.ts';
import type { MigrateSealScript } from '../../../../src/ceremony/kinds/migrate-seal/script.ts';
import { parseServerConfig } from '../../../../src/hsm/server-config.ts';
import { renderPluginStanza } from '../../../../src/hsm/kms/install.ts';

const plugin = renderPluginStanza({ path: '/etc/openbao/plugins/quorate-kms', sha256: '0a'.repeat(32) }).join('\n');
const seal = (lib: string): string => `${plugin}\n\nseal "quorate-kms" {\n  lib = "${lib}"\n}\n`;

function printed(from: string, to: string): ReturnType<typeof parseServerConfig> {
  const stanzas = { 'stanza': to === 'shamir' ? undefined : seal('/new.so'), 'old-stanza': seal('/old.so') };
  const script = { from, to, ...stanzas } as unknown as MigrateSealScript;
  return parseServerConfig([{ name: 'bao.hcl', text: formatSealStanzas(script, 'before').join('\n') }]);
}

it('are printed as a server takes them: both seals, and their one plugin once', () => {
  const { plugins, seals } = printed('quorate-kms', 'quorate-kms');
  expect(plugins).toHaveLength(1);
  expect(seals.map(({ disabled, settings }) => [disabled, settings.get('lib')])).toEqual([
    [false, '/new.so'],
    [true, '/old.so'],
  ]);
});

it('keep the plugin of the seal that is left', () => {
  const { plugins, seals } = printed('quorate-kms', 'shamir');
  expect([plugins.length, seals.map(({ disabled }) => disabled)]).toEqual([1, [true]]);
});
