import { appendFile, cp, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse, stringify } from 'yaml';
import { MAX_DOCUMENT_BYTES } from '../../../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { at } from '../../../support/http.ts';
import { findBackup, pieceOptions, sharedCustodians } from '../../../support/wallet-backup.ts';
import {
  adviceCodes,
  type Outcome,
  signChallenge,
  succeed,
  unwrap,
  walletFactory,
  type WalletFixture,
} from '../../../support/wallet-fixture.ts';

const createWallet = walletFactory();
const custodians = sharedCustodians();

const readConfig = (wallet: WalletFixture): Promise<string> => readFile(wallet.path('quorate.yaml'), 'utf8');
const writeConfig = (wallet: WalletFixture, text: string): Promise<void> =>
  writeFile(wallet.path('quorate.yaml'), text);
const replaceKey = (wallet: WalletFixture, key: string, ...more: readonly string[]): Promise<Outcome> =>
  wallet.operator('replace-key', '--node', 'north', '--key', key, ...more);

/** Replaces north's signing key in its folder and in quorate.yaml, and leaves its shares. @returns the new key. */
async function renewKey(wallet: WalletFixture): Promise<string> {
  await rm(wallet.path('north', 'signing.key'));
  const { json } = await succeed(wallet.operator('enroll', '--home', wallet.path('north')));
  const key = String(at(json, 'signingKey'));
  await succeed(replaceKey(wallet, key, '--yes'));
  return key;
}

describe('shares replace-key', () => {
  let wallet: WalletFixture;
  const newKeys: string[] = [];
  beforeAll(async () => {
    wallet = await createWallet();
    await wallet.commit();
    for (let count = 0; count < 2; count += 1) newKeys.push(await wallet.enroll('north'));
  });

  it.each<[string, (config: object) => string]>([
    ['block style', (config) => stringify(config)],
    ['block style with CRLF', (config) => stringify(config).replaceAll('\n', '\r\n')],
    ['flow style', (config) => stringify(config, { collectionStyle: 'flow' })],
    ['JSON on one line', (config) => JSON.stringify(config)],
  ])('changes only the keys of the node in %s, twice', async (style, render) => {
    const [second = '', third = ''] = newKeys;
    const comment = `# reviewed${style.endsWith('CRLF') ? '\r\n' : '\n'}`;
    await writeConfig(wallet, comment + render(wallet.describe()));
    expect(await replaceKey(wallet, second, '--yes')).toMatchObject({
      status: 0,
      json: { changed: true, lastEpoch: 1 },
    });
    await succeed(replaceKey(wallet, third, '--yes', '--last-epoch', '1'));
    const former = [wallet.keys.north, second].map((key) => ({ key, 'last-epoch': 1 }));
    const text = await readConfig(wallet);
    expect(parse(text)).toEqual(
      wallet.describe({ nodes: { north: { 'signing-key': third, 'former-signing-keys': former } } }),
    );
    expect(text.startsWith(comment)).toBe(true);
    expect(new Set(text.match(/\r?\n/g)).size).toBe(1);
    expect((await wallet.operator('status')).json).toMatchObject({ committed: 1 });
  });

  it('refuses a key that was pinned by hand, which status reports too', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    await rm(wallet.path('north', 'signing.key'));
    const key = await wallet.enroll('north');
    await wallet.configure({ nodes: { north: { 'signing-key': key } } });
    expect(adviceCodes(await wallet.operator('status'))).toContain('unknown-signer');
    expect((await wallet.operator('replace-key', '--node', 'north', '--key', key, '--yes')).code).toBe(
      'statement-invalid',
    );
  });

  it('leaves the file alone without consent, and for a key that is not new', async () => {
    await wallet.configure();
    const before = await readConfig(wallet);
    expect((await replaceKey(wallet, newKeys[0] ?? '')).code).toBe('terminal-needed');
    expect((await replaceKey(wallet, wallet.keys.south, '--yes')).code).toBe('usage');
    expect(await replaceKey(wallet, wallet.keys.north, '--yes')).toMatchObject({ status: 0, json: { changed: false } });
    expect(await readConfig(wallet)).toBe(before);
  });

  it('never writes a file that is too large to read', async () => {
    await wallet.configure();
    await appendFile(
      wallet.path('quorate.yaml'),
      '#'.repeat(MAX_DOCUMENT_BYTES - (await readConfig(wallet)).length - 10),
    );
    expect((await replaceKey(wallet, newKeys[0] ?? '', '--yes')).code).toBe('document-invalid');
    await succeed(wallet.operator('status'));
  });
});

describe("a replaced machine's secret id", () => {
  const logsIn = async (wallet: WalletFixture, secretId: string): Promise<boolean> => {
    const body = { role_id: `${wallet.name}-north`, secret_id: secretId };
    return (await wallet.asRoot('north', 'POST', 'auth/approle/login', body)).status === 200;
  };

  it('fails setup --check until the step that replace-key lists has destroyed it', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    const old = await readFile(wallet.path('north.secret-id'), 'utf8');
    const words = ['--node', 'north', '--key', await wallet.enroll('north'), '--last-epoch', '0', '--yes'];
    const { stdout } = await succeed(wallet.run(['shares', 'replace-key', wallet.name, ...words]));
    expect(unwrap(stdout)).toContain('expire within 10m');
    expect((await wallet.operator('setup', '--check')).status).toBe(5);
    const step = /quorate (shares setup .*)/.exec(stdout)?.[1]?.split(' ') ?? [];
    expect((await wallet.run(step)).code).toBe('terminal-needed');
    expect(await logsIn(wallet, old)).toBe(true);
    await succeed(wallet.run([...step, '--yes']));
    expect(await logsIn(wallet, old)).toBe(false);
    expect(await logsIn(wallet, await readFile(wallet.path('DIR', 'north.secret-id'), 'utf8'))).toBe(true);
    expect((await succeed(wallet.operator('setup', '--check'))).stderr).not.toContain('secret id');
  });

  it('is reported without metadata too, and is never passed unchecked', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    const role = `auth/approle/role/${wallet.name}-north`;
    const old = String(at((await wallet.asRoot('north', 'POST', `${role}/secret-id`, {})).body, 'data', 'secret_id'));
    await succeed(wallet.operator('setup', '--check'));
    await succeed(wallet.operator('setup', '--destroy-old-secret-ids', '--yes'));
    await succeed(replaceKey(wallet, await wallet.enroll('north'), '--last-epoch', '0', '--yes'));
    expect(unwrap((await wallet.operator('setup', '--check')).stderr)).toContain('may be from before');
    const issued = await succeed(wallet.operator('setup', '--node', 'north', '--secret-ids', 'new', '--yes'));
    expect(issued.stderr).toContain('--destroy-old-secret-ids');
    expect((await wallet.operator('setup', '--check')).status).toBe(5);
    const destroyed = await succeed(wallet.operator('setup', '--destroy-old-secret-ids', '--yes'));
    expect(destroyed.json).toMatchObject({ destroyedSecretIds: [{ node: 'north', tokenTtl: '10m' }] });
    expect(await logsIn(wallet, old)).toBe(false);
    await succeed(wallet.operator('setup', '--check'));

    const policy = 'path "*" { capabilities = ["read", "list", "sudo"] }';
    await wallet.asRoot('north', 'PUT', 'sys/policies/acl/reader', { policy });
    const { body } = await wallet.asRoot('north', 'POST', 'auth/token/create', { policies: ['reader'] });
    await writeFile(wallet.path('north.token'), String(at(body, 'auth', 'client_token')));
    expect(await wallet.operator('setup', '--check')).toMatchObject({
      status: 5,
      json: { waiting: [expect.stringMatching(/^north: /)], warnings: [expect.stringContaining('were not checked')] },
    });
  });
});

describe('a node that has lost its signing key', () => {
  it('boots with a warning, and stages no share', async () => {
    const wallet = await createWallet();
    const shares = await wallet.commit();
    await rm(wallet.path('north', 'signing.key'));
    const booted = await wallet.boot('north');
    expect(booted).toMatchObject({ status: 0, shares: [{ share: shares.north }] });
    expect(booted.stderr).toContain('warning');
    expect((await wallet.put('north')).code).toBe('file-missing');
  });

  it('takes part in later epochs with each new key', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    for (const epoch of [2, 3]) {
      await renewKey(wallet);
      await wallet.commit();
      await wallet.confirm();
      expect(await wallet.heldEpochs('north')).toEqual([epoch]);
      await succeed(wallet.operator('verify'));
    }
  });

  it('is restored on a new disk, while the other node boots with the old and the new quorate.yaml', async () => {
    const { storage, nodes } = await custodians.plan();
    const wallet = await createWallet({ nodes });
    const shares = await wallet.commit();
    const before = await readConfig(wallet);
    await succeed(replaceKey(wallet, await wallet.enroll('north'), '--yes'));
    const after = await readConfig(wallet);
    await wallet.operator('refresh');
    const backup = await findBackup(storage, 'north', 1);
    const restore = wallet.words('north', 'restore', '--backup', backup, ...pieceOptions(backup, 'Anna', 'Bert'));
    await succeed(wallet.run(restore, custodians.env));
    await wallet.settle();
    expect((await wallet.bootShare('north')).share).toBe(shares.north);
    for (const text of [before, after]) {
      await writeConfig(wallet, text);
      expect((await wallet.bootShare('south')).share).toBe(shares.south);
    }
    await wallet.commit();
    await wallet.confirm();
    expect(await wallet.heldEpochs('north')).toEqual([2]);
  });
});

describe('a former signing key', () => {
  it('whose last-epoch is too low is named by the commands that fail because of it', async () => {
    const { storage, nodes } = await custodians.plan();
    const wallet = await createWallet({ nodes });
    await wallet.commit();
    await wallet.commit();
    await succeed(replaceKey(wallet, await wallet.enroll('north'), '--yes', '--last-epoch', '1'));
    const backups = [await findBackup(storage, 'north', 2), await findBackup(storage, 'south', 2)];
    const failures = [
      await wallet.on('north', 'restore', '--backup', backups[0] ?? ''),
      await wallet.on('south', 'restore', '--backup', backups[1] ?? ''),
      await wallet.on('south', 'refresh', '--republish'),
    ];
    for (const { stderr } of failures) expect(unwrap(stderr)).toContain('set last-epoch to 2');
    await writeConfig(wallet, (await readConfig(wallet)).replace('last-epoch: 1', 'last-epoch: 2'));
    await succeed(wallet.on('south', 'refresh', '--republish'));
  });

  it('counts for no later epoch', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    const before = await readConfig(wallet);
    await cp(wallet.path('north'), wallet.path('old-disk'), { recursive: true });
    await renewKey(wallet);
    const after = await readConfig(wallet);

    await rm(wallet.path('north'), { recursive: true });
    await rename(wallet.path('old-disk'), wallet.path('north'));
    expect((await wallet.put('north')).code).toBe('key-unusable');
    await writeConfig(wallet, before);
    await succeed(wallet.put('north'));
    await wallet.operator('refresh');
    expect((await wallet.operator('status')).json).toMatchObject({ nodes: [{ staged: [1, 2] }, {}] });

    await writeConfig(wallet, after);
    await succeed(wallet.put('south', { epoch: 2 }));
    expect((await wallet.on('south', 'refresh')).json).toMatchObject({ did: [], waitsFor: 'staging' });
    expect((await wallet.operator('status')).json).toMatchObject({ committed: 1, nodes: [{ staged: [1] }, {}] });
  });
});

describe('a node with only the environment of its systemd unit', () => {
  /** @returns the variables of south's unit as systemd expands them, and a function that runs a command with them. */
  async function deploySouth(wallet: WalletFixture) {
    const deploy = ['deploy', 'systemd', wallet.name, '--node', 'south', '--', '/bin/true'];
    const { stdout } = await succeed(wallet.run(deploy));
    const credentials = join(await temporaryFolder('/dev/shm'), 'credentials');
    await mkdir(credentials, { mode: 0o700 });
    await cp(wallet.path('south.secret-id'), join(credentials, 'secret-id'));
    await cp(wallet.clusters.south.cluster.caFile, join(credentials, 'ca.pem'));
    const expanded = stdout.replaceAll('%S/quorate', wallet.path('south')).replaceAll('%d', credentials);
    const lines = expanded.matchAll(/^Environment="?(\w+)=(.*?)"?$/gm);
    const env = Object.fromEntries([...lines].map(([, name = '', value = '']) => [name, value]));
    const run = (group: string, verb: string, ...more: readonly string[]): Promise<Outcome> =>
      wallet.run([group, verb, wallet.name, ...more, '--format', 'json'], env, credentials);
    return { env, run };
  }

  it('boots from an epoch that a former key signed', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    const shares = await wallet.commit();
    await renewKey(wallet);
    const { env, run } = await deploySouth(wallet);
    await succeed(run('node', 'boot', '--wait', '0', '--output', 'handed'));
    const handed: unknown = JSON.parse(await readFile(join(env['BAO_CACERT'] ?? '', '../handed'), 'utf8'));
    expect(handed).toMatchObject({ shares: [{ epoch: 1, share: shares.south }] });
    delete env['QUORATE_FORMER_SIGNING_KEYS'];
    expect((await run('node', 'boot', '--wait', '0', '--output', 'refused')).code).toBe('epoch-stale');
  });

  it('retires nothing until every backup is reported', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    await wallet.commit();
    await wallet.commit();
    const { nodes } = await custodians.plan();
    const config = parse(await readConfig(wallet)) as object;
    for (const [node, settings] of Object.entries(nodes)) {
      Object.assign(at(config, 'wallets', wallet.name, 'nodes', node) as object, settings);
    }
    await writeConfig(wallet, stringify(config));
    const { run } = await deploySouth(wallet);
    await wallet.bootShare('south');
    const signature = ['--signature', signChallenge((await wallet.bootShare('north')).challenge)];
    await succeed(wallet.on('south', 'backup'));
    expect(await run('shares', 'refresh', '--node', 'south')).toMatchObject({
      status: 3,
      json: { did: [], waitsFor: 'backups' },
    });
    expect((await run('shares', 'confirm', ...signature)).code).toBe('backup-missing');

    await succeed(wallet.on('north', 'backup'));
    await wallet.operator('refresh');
    await succeed(wallet.on('north', 'confirm', ...signature));
    await wallet.operator('refresh');
    await succeed(run('shares', 'confirm', ...signature));
    expect(await wallet.heldEpochs('south')).toEqual([2]);
  });
});
