import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { reseal, unsealAll } from '../../../support/cluster.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { type Ended, errorCode, startQuorate, untilSaid } from '../../../support/quorate.ts';
import { type SoftHsm, softHsm, type SoftToken } from '../../../support/softhsm.ts';
import { asNode, decisionWords, handedOver, NODES, sharedWallet } from '../../../support/wallet.ts';
import { appendYaml } from '../../../../src/core/documents/edit-yaml.ts';
import { sharedCustodians } from '../../../support/wallet-backup.ts';
import { succeed } from '../../../support/wallet-fixture.ts';

const shared = sharedWallet();
const custodians = sharedCustodians();
let hsm: SoftHsm;
let token: SoftToken;
let home: string;
let signingKey: string;

/** North's keys are in its token; south's are in files. */
function run(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Ended> {
  const pin = { QUORATE_PIN_FILE: join(shared().folder, 'pin') };
  const options = { cwd: shared().folder, launcher: true, env: { ...hsm.env, ...pin, ...env } };
  return startQuorate(args, options).ended;
}
const onNorth = (): string[] => ['--node', 'north', '--home', home];
const enroll = (...more: readonly string[]): Promise<Ended> =>
  run(['shares', 'enroll', 'treasury', '--home', home, ...more, '--format', 'json']);
const boot = (env?: Readonly<Record<string, string>>): Promise<Ended> => {
  const show = ['--exec', '--', '/bin/sh', '-c', 'cat <&3'];
  return run(['node', 'boot', 'treasury', ...onNorth(), '--wait', '0', ...show], env);
};
/** What north starts with. */
const booted = async (env?: Readonly<Record<string, string>>): Promise<string[]> => {
  const { status, stdout, stderr } = await boot(env);
  expect(status, stderr).toBe(0);
  return handedOver(stdout);
};
const keysOnToken = async (): Promise<string[]> => {
  const listed = await hsm.tool('--token-label', token.label, '--login', '--pin', token.pin, '--list-objects');
  return [...listed.matchAll(/Private Key Object[\s\S]*?label: +(\S+)/g)].map(([, label]) => label ?? '').sort();
};

const north = (verb: string, ...words: readonly string[]): Promise<Ended> =>
  run(['shares', verb, 'treasury', ...onNorth(), ...words]);
const south = (verb: string, ...words: readonly string[]): Promise<Ended> =>
  shared().json(['shares', verb, 'treasury', ...asNode(shared().folder, 'south'), ...words]);

async function move(epoch: number): Promise<void> {
  const { folder } = shared();
  for (const [index, put] of [north, south].entries()) {
    await writeFile(join(folder, 'share'), `${index === 0 ? 'north' : 'south'} ${epoch}`, { mode: 0o600 });
    const what = ['--epoch', epoch.toString(), '--scheme', 'x', '--index', (index + 1).toString()];
    const ended = await put('put', ...what, '--share-file', 'share');
    expect(ended.status, ended.stderr).toBe(0);
  }
  await settle();
}

async function settle(): Promise<void> {
  for (let round = 0; round < 4; round += 1) {
    const { status } = await shared().json(['shares', 'refresh', 'treasury']);
    if (status === 0 && round > 0) return;
    for (const node of [north, south]) await node('refresh');
  }
  throw new Error('not settled');
}

beforeAll(async () => {
  hsm = await softHsm();
  token = await hsm.addToken('node');
  home = join(shared().folder, 'north-token');
  await writeFile(join(shared().folder, 'pin'), token.pin, { mode: 0o600 });
});

describe('a node whose keys are in a PKCS#11 token', () => {
  it('enrolls there, once, and is found again without being named', async () => {
    const made = await enroll('--module', hsm.module, '--token', 'node');
    expect(made.status, made.stderr).toBe(0);
    ({ signingKey } = JSON.parse(made.stdout) as { signingKey: string });
    expect(signingKey).toMatch(/^p256:/);
    expect(JSON.parse((await enroll()).stdout)).toMatchObject({ signingKey, made: false });
    expect((await readdir(home)).sort()).toEqual(['token.json', 'treasury.state.json']);
    await hsm.addToken('other');
    expect(errorCode(await enroll('--module', hsm.module, '--token', 'other'))).toBe('file-exists');
    await shared().describe({ nodes: { north: { 'signing-key': signingKey } } });
    await shared().run(['shares', 'setup', 'treasury', '--yes']);
    for (const node of NODES) await shared().giveSecretId(node);
  });

  it('puts, moves and boots, and destroys the key of the epoch before in the token', async () => {
    await move(1);
    expect(await keysOnToken()).toEqual(['quorate-node-signing', 'quorate-treasury-epoch-1']);
    await move(2);
    expect(await booted()).toEqual(['2: north 2']);
    expect(await keysOnToken()).toContain('quorate-treasury-epoch-1');
    for (const node of [north, south]) expect((await node('confirm', ...decisionWords(2))).status).toBe(0);
    await settle();
    expect(await keysOnToken()).toEqual(['quorate-node-signing', 'quorate-treasury-epoch-2']);
    expect((await shared().json(['shares', 'verify', 'treasury'])).status).toBe(0);
    expect((await readdir(home)).sort()).toEqual(['token.json', 'treasury.commit.json', 'treasury.state.json']);
  });

  it('boots by a PIN from a systemd credential, and tries a wrong one once', async () => {
    const credentials = { CREDENTIALS_DIRECTORY: join(shared().folder, 'credentials'), QUORATE_PIN_FILE: '' };
    await mkdir(credentials.CREDENTIALS_DIRECTORY);
    await writeFile(join(credentials.CREDENTIALS_DIRECTORY, 'quorate-pin'), token.pin, { mode: 0o600 });
    expect(await booted(credentials)).toEqual(['2: north 2']);
    await writeFile(join(shared().folder, 'wrong'), '9999', { mode: 0o600 });
    const wrong = await boot({ QUORATE_PIN_FILE: join(shared().folder, 'wrong') });
    expect([errorCode(wrong), wrong.status], wrong.stderr).toEqual(['pin-wrong', 4]);
  });

  it('waits for its server with a PIN that can be read once', async () => {
    const { clusters, folder } = shared();
    await reseal(clusters.north);
    const words = ['node', 'boot', 'treasury', ...onNorth(), '--wait', '300', '--pin-fd', '0'];
    const waiting = startQuorate([...words, '--exec', '--', '/bin/sh', '-c', 'cat <&3'], {
      ...{ cwd: folder, launcher: true, env: hsm.env, input: token.pin },
    });
    await untilSaid(waiting, 'waiting');
    await unsealAll(clusters.north);
    const { status, stdout, stderr } = await waiting.ended;
    expect(status, stderr).toBe(0);
    expect(handedOver(stdout)).toEqual(['2: north 2']);
  });

  it('keeps a keyring there too, and hands both over with a PIN that can be read once', async () => {
    const { folder } = shared();
    const file = join(folder, 'quorate.yaml');
    const original = await readFile(file, 'utf8');
    const { nodes } = await custodians.plan();
    const keys = { ...shared().keys, north: signingKey };
    const entries = NODES.map(
      (node) => [node, { 'cluster': node, 'signing-key': keys[node], ...nodes[node] }] as const,
    );
    await writeFile(
      file,
      appendYaml(original, ['wallets'], {
        customers: { kind: 'keyring', threshold: 2, nodes: Object.fromEntries(entries) },
      }),
    );
    await succeed(run(['shares', 'enroll', 'customers', '--home', home]));
    for (const verb of ['create', 'rotate']) await succeed(run(['keyring', verb, 'customers', ...onNorth()]));
    expect((await keysOnToken()).filter((label) => label.includes('customers'))).toEqual(['quorate-customers-epoch-2']);
    const words = ['node', 'boot', 'treasury', '--keyring', 'customers', ...onNorth(), '--pin-fd', '0'];
    const options = { cwd: folder, launcher: true, env: hsm.env, input: token.pin };
    const { stdout } = await succeed(
      startQuorate([...words, '--exec', '--', '/bin/sh', '-c', 'cat <&3'], options).ended,
    );
    expect(JSON.parse(stdout)).toMatchObject({ shares: [{ epoch: 2 }], keyring: { name: 'customers', current: 2 } });
    await writeFile(file, original);
  });

  it('refuses keys that were brought from outside, or twice', async () => {
    await hsm.addKey(token, 'EC:prime256v1', 'quorate-treasury-epoch-2', 'ff');
    expect(errorCode(await boot())).toBe('hsm-key-ambiguous');
    const login = ['--token-label', 'node', '--login', '--pin', token.pin];
    for (const type of ['privkey', 'pubkey']) await hsm.tool(...login, '--delete-object', '--type', type, '--id', 'ff');
  });

  it('sends nothing to its server before the token has opened', async () => {
    const proxy = await startCuttingProxy(shared().clusters.north.cluster);
    const clusters = { north: { peers: [{ name: 'north', address: proxy.address }] } };
    await shared().describe({ nodes: { north: { 'signing-key': signingKey } }, clusters });
    await hsm.takeAway(token);
    expect(errorCode(await boot())).toBe('hsm-token-missing');
    expect(proxy.requests).toEqual([]);
    await hsm.putBack(token);
    expect(await booted()).toEqual(['2: north 2']);
    const kept = await readFile(join(home, 'token.json'), 'utf8');
    await writeFile(join(home, 'token.json'), '{"module":"x"}');
    expect(errorCode(await boot())).toBe('file-invalid');
    await rm(join(home, 'token.json'));
    expect(errorCode(await boot())).toBe('file-missing');
    await writeFile(join(home, 'token.json'), kept);
  });
});
