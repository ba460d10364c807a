import { describe, expect, it } from 'vitest';
import { checkNewCustodiansHaveSshKeys } from '../../../src/ceremony/rotation/preflight.ts';
import type { RemoteCustodians } from '../../../src/ceremony/remote/remote-custodians-interface.ts';
import {
  checkNoPlaceholderSshKeys,
  loadCeremonyScript,
  addRosterSshKeys,
} from '../../../src/ceremony/engine/load-ceremony-script.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { renderPluginStanza } from '../../../src/hsm/kms/install.ts';
import { readCeremonyTemplate } from '../../../src/core/files/ceremony-templates.ts';
import { codeOf } from '../../support/errors.ts';
import { listCeremonyScriptCustodians } from '../../../src/ceremony-protocol/scripts/common-fields.ts';

describe('a script', () => {
  const secret = `hvs.${'aB3'.repeat(8)}`;

  it.each([
    { title: secret },
    { next: `bring ${secret}` },
    { people: [{ before: 'seal', say: `read ${secret} aloud` }] },
    { people: [{ before: 'seal', say: 'x', record: [secret] }] },
    { witnesses: [{ name: 'Wendy', ssh: { file: `${secret}.pub`, fingerprint: `SHA256:${'bC3'.repeat(14)}b` } }] },
  ])('that the record would refuse later is refused when it is read: %j', async (entries) => {
    const script = { ceremony: 'seal', title: 'A test', cluster: 'test' };
    expect(await loadCeremonyScript(renderYaml(script), 'script.yaml')).toMatchObject({ script });
    expect(await codeOf(loadCeremonyScript(renderYaml({ ...script, ...entries }), 'script.yaml'))).toBe(
      'document-invalid',
    );
  });
});

describe('the stanza of a script that migrates a seal', () => {
  const printed = [
    ...renderPluginStanza({ path: '/etc/openbao/plugins/quorate-kms', sha256: '0a'.repeat(32) }),
    'seal "quorate-kms" {\n  lib = "/x.so"\n}',
  ].join('\n');
  const load = (stanzas: Readonly<Record<string, string>>): Promise<unknown> => {
    const script = { ceremony: 'migrate-seal', title: 'A test', cluster: 'test', from: 'static', to: 'quorate-kms' };
    return loadCeremonyScript(renderYaml({ ...script, ...stanzas }), 'script.yaml');
  };

  it('may be all that hsm config prints, with the digest of the plugin', async () => {
    await expect(load({ 'stanza': printed, 'old-stanza': 'seal "static" {\n}' })).resolves.toBeDefined();
  });

  it.each([
    [
      { stanza: printed.replace('seal "quorate-kms"', 'seal "pkcs11"') },
      'stanza: contains no seal "quorate-kms" block',
    ],
    [{ 'old-stanza': printed }, 'old-stanza: contains no seal "static" block'],
    [{ stanza: 'seal "quorate-kms" {' }, 'stanza:1:21: a closing } is missing'],
    [
      { stanza: printed.replace('lib', 'pin').replace('/x.so', '0a'.repeat(32)) },
      'appears to contain a key or a token',
    ],
  ])('has the seal, and no secret: %j', async (stanzas, fault) => {
    await expect(load(stanzas)).rejects.toMatchObject({
      code: 'document-invalid',
      faults: [{ message: expect.stringContaining(fault) as unknown }],
    });
  });
});

describe('try-seal in a script that migrates a seal', () => {
  const stanza =
    'seal "transit" {\n  address = "https://keys.internal"\n  mount_path = "transit"\n  key_name = "prod"\n}';
  const load = (changes: object): Promise<unknown> => {
    const script = {
      ceremony: 'migrate-seal',
      title: 'A test',
      cluster: 'test',
      from: 'shamir',
      to: 'transit',
      stanza,
    };
    return loadCeremonyScript(
      renderYaml({ ...script, 'try-seal': { 'token-file': 'seal.token' }, ...changes }),
      'script.yaml',
    );
  };

  it('is accepted for a transit seal whose stanza names the key', async () => {
    await expect(load({})).resolves.toBeDefined();
  });

  it.each([
    [{ to: 'awskms', stanza: 'seal "awskms" {\n}' }, 'only a transit seal can be tested'],
    [{ stanza: stanza.replace('key_name', 'name') }, 'the stanza must set key_name'],
    [{ stanza: undefined }, 'the stanza must set address'],
  ])('is refused where it could try nothing: %j', async (changes, fault) => {
    await expect(load(changes)).rejects.toMatchObject({
      code: 'document-invalid',
      faults: [{ message: expect.stringContaining(fault) as unknown }],
    });
  });
});

describe('checkNoPlaceholderSshKeys', () => {
  it.each(['init', 'rotate-root-key', 'rotate-recovery-key', 'migrate-seal'])(
    'names everybody whose SSH key is still that of the template %s',
    async (kind) => {
      const { text, file } = await readCeremonyTemplate(kind);
      const named = text.match(/SHA256:A{40}/g) ?? [];
      const [finding, ...more] = checkNoPlaceholderSshKeys((await loadCeremonyScript(text, file)).script);
      expect(more).toEqual([]);
      expect(finding).toMatchObject({ code: 'ssh-key', severity: 'error' });
      expect(finding?.message.split(',')).toHaveLength(named.length);

      const mended = text.replaceAll(/SHA256:A{42}/g, `SHA256:${'bC3'.repeat(14)}`);
      expect(checkNoPlaceholderSshKeys((await loadCeremonyScript(mended, file)).script)).toEqual([]);
    },
  );
});

describe('the custodians of a script without their SSH keys', () => {
  const [old, other] = ['a', 'b'].map((letter) => `SHA256:${letter.repeat(43)}`) as [string, string];
  const roster = { shares: ['Alice', 'Bo'].map((holder) => ({ holder, ssh: old })) } as unknown as Roster;
  const script = {
    ...{ ceremony: 'rotate-root-key', title: 'A test', cluster: 'test', witnesses: [], people: [] },
    custodians: [{ name: 'Alice' }, { name: 'Bo', ssh: { fingerprint: other } }, { name: 'Cleo' }],
  };

  it('keep those that the roster has, unless the script names others', () => {
    const known = listCeremonyScriptCustodians(addRosterSshKeys(script, roster));
    expect(known.map(({ name, ssh }) => [name, ssh?.fingerprint])).toEqual([
      ['Alice', old],
      ['Bo', other],
      ['Cleo', undefined],
    ]);
    expect(addRosterSshKeys(script, undefined)).toBe(script);
  });

  it('are named before anything starts where they have to sign', () => {
    const custodians = listCeremonyScriptCustodians(addRosterSshKeys(script, roster));
    expect(checkNewCustodiansHaveSshKeys({}, custodians)).toEqual([]);
    const remote = {} as RemoteCustodians;
    expect(checkNewCustodiansHaveSshKeys({ remote }, custodians)).toMatchObject([
      { severity: 'error', message: expect.stringContaining('no SSH key for Cleo') as unknown },
    ]);
    expect(checkNewCustodiansHaveSshKeys({ remote }, custodians.slice(0, 2))).toMatchObject([{ severity: 'ok' }]);
  });
});
