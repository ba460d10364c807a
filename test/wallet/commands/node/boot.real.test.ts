import { execFileSync } from 'node:child_process';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { freshCluster, reseal, unsealAll } from '../../../support/cluster.ts';
import { at } from '../../../support/http.ts';
import { makeIssuer } from '../../../support/issuer.ts';
import { errorCode, quorateHere, type Running, startQuorate, untilSaid } from '../../../support/quorate.ts';
import { bootHere, bootWords, handedOver, moveTo, NODES, sharedWallet, shareOf } from '../../../support/wallet.ts';

const shared = sharedWallet();
const north = () => shared().clusters.north.cluster;

/** Hands over to a program that shows what it reads from descriptor 3. */
const SHOW = ['--exec', '--', '/bin/sh', '-c', 'cat <&3'];
/** What north starts with. */
const SHARES = [`1: ${shareOf('north', 1)}`];

/** There is no quorate.yaml in the folder that it runs in. */
const options = (change?: Readonly<Record<string, string | undefined>>): string[] =>
  bootWords(shared(), 'north', change);

const bare = (): string => join(shared().folder, 'bare');
const start = (args: readonly string[], env: Readonly<Record<string, string>> = {}): Running =>
  startQuorate(['node', 'boot', 'treasury', ...args], { cwd: bare(), env, launcher: true });
const boot = (args: readonly string[], env?: Readonly<Record<string, string>>): ReturnType<typeof bootHere> =>
  bootHere(args, bare(), env);

beforeAll(async () => {
  const { run, giveSecretId } = shared();
  await mkdir(bare());
  await run(['shares', 'setup', 'treasury', '--yes']);
  for (const node of NODES) await giveSecretId(node);
  await moveTo(shared(), 1);
});

describe('node boot without a quorate.yaml', () => {
  it('takes what it needs from options', async () => {
    const ended = await start([...options(), ...SHOW]).ended;
    expect(ended.status, ended.stderr).toBe(0);
    expect(handedOver(ended.stdout)).toEqual(SHARES);
  });

  it('or from the environment', async () => {
    const { folder, keys } = shared();
    const env = {
      QUORATE_NODE_NAME: 'north',
      QUORATE_NODE_HOME: join(folder, 'north'),
      QUORATE_THRESHOLD: '2',
      QUORATE_MOUNT: 'mpc',
      QUORATE_SIGNING_KEYS: NODES.map((node) => `${node}=${keys[node]}`).join('\n'),
      QUORATE_LOGIN: `approle,role-id=north-role-id,secret-id-file=${join(folder, 'north.secret-id')}`,
      // The first peer is away.
      BAO_ADDR: `https://127.0.0.1:1 ${north().peers[0]?.address ?? ''}`,
      BAO_CACERT: north().caFile,
    };
    const ended = await boot([], env);
    expect(ended.status, ended.stderr).toBe(0);
    expect(handedOver(ended.handed)).toEqual(SHARES);
    const refresh = ['shares', 'refresh', 'treasury', '--node', 'north'];
    const refreshed = await quorateHere(refresh, { cwd: bare(), env });
    expect(refreshed.status, refreshed.stderr).toBe(0);
    const elsewhere = await boot([], { ...env, QUORATE_CLUSTER_ID: '00000000-0000-4000-8000-000000000000' });
    expect(errorCode(elsewhere)).toBe('cluster-mismatch');
    // A login that another cluster refuses is not what is wrong.
    const QUORATE_LOGIN = env.QUORATE_LOGIN.replace('north-role-id', 'unknown');
    expect(errorCode(await boot([], { ...env, QUORATE_LOGIN }))).toBe('denied');
    const QUORATE_CLUSTER_ID = '00000000-0000-4000-8000-000000000000';
    expect(errorCode(await boot([], { ...env, QUORATE_LOGIN, QUORATE_CLUSTER_ID }))).toBe('cluster-mismatch');
  });

  it("gives the program the caller's variables and umask, and no token", async () => {
    const args = [...options(), '--exec', '--', '/bin/sh', '-c', 'umask; env'];
    const env = { VAULT_TOKEN: 'hvs.not-for-the-node', NODE_OPTIONS: '--no-warnings', SHOWN: 'yes' };
    const ended = await start(args, env).ended;
    expect(ended.stdout.split('\n'), ended.stderr).toEqual(
      expect.arrayContaining([
        execFileSync('sh', ['-c', 'umask'], { encoding: 'utf8' }).trim(),
        'SHOWN=yes',
        'NODE_OPTIONS=--no-warnings',
        'QUORATE_SHARES_FD=3',
      ]),
    );
    expect(ended.stdout).not.toMatch(/hvs|QUORATE_KEPT/);
  });

  it('nor the signed token that it logged in with, wherever that was said', async () => {
    const { asRoot } = shared();
    const issuer = makeIssuer();
    const role = {
      ...{ role_type: 'jwt', user_claim: 'sub', bound_audiences: ['quorate'], bound_subject: 'north' },
      token_policies: ['quorate-shares-treasury-north'],
    };
    for (const [path, body] of [
      ['sys/auth/jwt', { type: 'jwt' }],
      ['auth/jwt/config', { jwt_validation_pubkeys: [issuer.publicKey] }],
      ['auth/jwt/role/north', role],
    ] as const) {
      expect((await asRoot('north', 'POST', path, body)).status, path).toBe(204);
    }
    const token = issuer.token({ sub: 'north', aud: 'quorate' });
    const login = 'jwt,role=north,variable=NODE_ID_TOKEN';
    for (const [args, env] of [
      [options({ login }), {}],
      [options({ login: undefined }), { QUORATE_LOGIN: login }],
    ] as const) {
      const given = { ...env, NODE_ID_TOKEN: token, SHOWN: 'yes' };
      const ended = await start([...args, '--exec', '--', 'env'], given).ended;
      expect(ended.stdout, ended.stderr).toContain('SHOWN=yes');
      expect(ended.stdout).not.toContain('NODE_ID_TOKEN=');
    }
  });

  it('writes the certificate of the node before the program starts', async () => {
    const { folder, json } = shared();
    const roots = await Promise.all(
      NODES.map(async (node) => {
        const args = ['node', 'tls', 'treasury', '--node', node, '--home', join(folder, node), '--root'];
        return `${node}=${String((await json(args)).value['tlsRoot'])}`;
      }),
    );
    const tls = join(folder, 'north-tls');
    const shown = ['-noout', '-ext', 'subjectAltName', '-in', join(tls, 'node.pem')];
    const withTls = [...options(), '--tls', tls];
    expect(errorCode(await boot(withTls))).toBe('usage');
    const env = { QUORATE_TLS_ROOTS: roots.join(' ') };
    const ended = await start([...withTls, '--exec', '--', 'openssl', 'x509', ...shown], env).ended;
    expect(ended.stdout, ended.stderr).toContain('DNS:north.treasury.quorate.internal');
    const { handed } = await boot([...options(), '--tls', '-'], env);
    const own = at(JSON.parse(handed), 'tls', 'node') as string;
    expect(new X509Certificate(own).checkPrivateKey(createPrivateKey(own))).toBe(true);
    expect(new X509Certificate(at(JSON.parse(handed), 'tls', 'peers') as string).subject).toContain('south');
    expect(handedOver(handed)).toEqual(SHARES);
    const swapped = roots.map((one) => one.replace(/=.*/, `=${roots[1]?.slice('south='.length) ?? ''}`));
    expect(errorCode(await boot(withTls, { QUORATE_TLS_ROOTS: swapped.join(' ') }))).toBe('signature-invalid');
  });

  it('refuses what is not enough, or wrong, without repeating it', async () => {
    const { keys } = shared();
    const other = { ...keys, north: keys.south };
    const pinned = (of: Readonly<Record<string, string>>): string[] =>
      NODES.flatMap((node) => ['--signing-key', `${node}=${of[node] ?? ''}`]);
    const unpinned = options().slice(0, -4);
    for (const [args, code] of [
      [options({ threshold: undefined }), 'usage'],
      [options({ threshold: '3x' }), 'usage'],
      [options({ address: undefined }), 'usage'],
      [options({ node: undefined }), 'usage'],
      [options({ node: 'west' }), 'usage'],
      [unpinned, 'usage'],
      [[...unpinned, '--signing-key', `north=${keys.north}`], 'usage'],
      [[...unpinned, '--signing-key', 'north=hvs.CAESIJ0123456789012345'], 'usage'],
      [[...unpinned, ...pinned(other)], 'key-unusable'],
      [options({ mount: 'elsewhere' }), 'denied'],
    ] as const) {
      const ended = await boot(args);
      expect(errorCode(ended), `${args.join(' ')}: ${ended.stderr}`).toBe(code);
      expect(ended.stderr).not.toContain('hvs.');
    }
  });

  it('refuses an epoch that the pinned nodes did not commit', async () => {
    const { keys } = shared();
    const stranger = options().map((word) => (word.startsWith('south=') ? `south=${keys.north}` : word));
    const ended = await boot(stranger);
    expect(errorCode(ended), ended.stderr).toBe('epoch-stale');
  });
});

describe('node boot under systemd', () => {
  it('says that the unit is ready right before it becomes the program, and fails when it cannot', async () => {
    const { folder } = shared();
    const tools = join(folder, 'tools');
    await mkdir(tools);
    const notify = join(tools, 'systemd-notify');
    await writeFile(notify, `#!/bin/sh\necho "$@ to $NOTIFY_SOCKET" >> ${folder}/notified\n`, { mode: 0o755 });
    const PATH = `${tools}:${process.env['PATH'] ?? ''}`;
    const args = [...options(), '--ready', '--exec', '--', '/bin/cat', join(folder, 'notified')];
    const ended = await start(args, { PATH, NOTIFY_SOCKET: '/run/systemd/notify' }).ended;
    expect(ended.stdout, ended.stderr).toBe('--ready --status=key shares loaded to /run/systemd/notify\n');
    await writeFile(notify, '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    expect(errorCode(await start(args, { PATH, NOTIFY_SOCKET: '/run/systemd/notify' }).ended)).toBe('program-failed');
    expect((await start(args, { PATH }).ended).status).toBe(0);
  });

  it("takes a secret id from the unit's credentials, whose mode shows an access list as the group's rights", async () => {
    const { folder } = shared();
    const credentials = join(folder, 'credentials');
    await mkdir(credentials);
    const file = join(credentials, 'secret-id');
    await writeFile(file, await readFile(join(folder, 'north.secret-id')), { mode: 0o440 });
    const args = options({ login: `approle,role-id=north-role-id,secret-id-file=${file}` });
    expect(errorCode(await boot(args))).toBe('file-mode');
    const env = { CREDENTIALS_DIRECTORY: credentials };
    expect((await start([...args, '--exec', '--', 'true'], env).ended).status).toBe(0);
  });
});

describe('node boot and its server', () => {
  it('tells one that is not there from one that is not initialised', async () => {
    const away = await boot(options({ address: 'https://127.0.0.1:1' }));
    expect([errorCode(away), away.status]).toEqual(['server-unreachable', 2]);
    const fresh = await freshCluster({ peers: 1 });
    const place = { address: fresh.peers[0]?.address ?? '', ca: fresh.caFile };
    const empty = await boot(options(place));
    expect([errorCode(empty), empty.status], empty.stderr).toEqual(['not-initialised', 3]);
    await fresh.stop();
  });

  it('says that one is sealed', async () => {
    await reseal(shared().clusters.north);
    const sealed = await boot(options());
    await unsealAll(shared().clusters.north);
    expect([errorCode(sealed), sealed.status]).toEqual(['sealed', 3]);
  });

  it('waits until one is unsealed, and logs in once', async () => {
    const { clusters, folder, asRoot } = shared();
    const wrapped = join(folder, 'one-use');
    await asRoot('north', 'POST', 'auth/approle/role/treasury-north', { secret_id_num_uses: 1 });
    const issued = await asRoot('north', 'POST', 'auth/approle/role/treasury-north/secret-id', {});
    await writeFile(wrapped, String(at(issued.body, 'data', 'secret_id')), { mode: 0o600 });
    await reseal(clusters.north);
    const login = `approle,role-id=north-role-id,secret-id-file=${wrapped}`;
    const waiting = start([...options({ wait: '120', login }), ...SHOW]);
    await untilSaid(waiting, 'waiting');
    await unsealAll(clusters.north);
    const ended = await waiting.ended;
    expect(ended.status, ended.stderr).toBe(0);
    expect(handedOver(ended.stdout)).toEqual(SHARES);
    const again = await boot(options({ login }));
    expect([errorCode(again), again.status]).toEqual(['denied', 4]);
    await asRoot('north', 'POST', 'auth/approle/role/treasury-north', { secret_id_num_uses: 0 });
  });

  it('ends at a signal while it waits', async () => {
    const waiting = start([...options({ wait: '60', address: 'https://127.0.0.1:1' }), ...SHOW]);
    await untilSaid(waiting, 'waiting');
    waiting.child.kill('SIGTERM');
    expect((await waiting.ended).status).toBe(130);
  });
});

describe("a node's state", () => {
  const state = () => join(shared().folder, 'north', 'treasury.state.json');
  const run = (...more: readonly string[]): ReturnType<typeof boot> => boot([...options(), ...more]);

  it('is wanted at every boot but the first, or the word of all other nodes', async () => {
    const kept = await readFile(state(), 'utf8');
    await rm(state());
    expect(errorCode(await run())).toBe('state-missing');
    expect((await run('--first-boot')).status).toBe(0);
    expect(await readFile(state(), 'utf8')).toBe(kept);
    await rm(state());
    await shared().run(['shares', 'status', 'treasury', '--export', join(shared().folder, 'all.json')]);
    const all = JSON.parse(await readFile(join(shared().folder, 'all.json'), 'utf8')) as {
      stores: { north: { kind: string; node: string }[]; south: { kind: string; node: string }[] };
    };
    const { north, south } = all.stores;
    const some = south.filter(({ kind, node }) => !(kind === 'acknowledged' && node === 'south'));
    for (const [stores, code] of [
      [{ north, south: some }, 'state-missing'],
      [{ north }, 'state-missing'],
      [south, 'file-invalid'],
    ] as const) {
      await writeFile(join(shared().folder, 'some.json'), JSON.stringify({ ...all, stores }));
      expect(errorCode(await run('--acknowledgements', join(shared().folder, 'some.json')))).toBe(code);
    }
    expect((await run('--acknowledgements', join(shared().folder, 'all.json'))).status).toBe(0);
    expect(await readFile(state(), 'utf8')).toBe(kept);
  });

  it('refuses a lower epoch than it has seen, and is never repaired by itself', async () => {
    const kept = await readFile(state(), 'utf8');
    await writeFile(state(), '{"committed":2}\n', { mode: 0o600 });
    expect(errorCode(await run())).toBe('epoch-stale');
    expect(errorCode(await run('--first-boot'))).toBe('epoch-stale');
    for (const broken of ['', '{', '{"committed":-1}', '{"committed":1,"more":0}']) {
      await writeFile(state(), broken, { mode: 0o600 });
      expect(errorCode(await run('--first-boot')), broken).toBe('file-invalid');
      expect(await readFile(state(), 'utf8')).toBe(broken);
    }
    await writeFile(state(), kept, { mode: 0o600 });
    expect((await run()).status).toBe(0);
  });

  it('lets nobody in without the login of the node', async () => {
    const { asRoot } = shared();
    await asRoot('north', 'POST', 'auth/approle/role/treasury-north', { token_bound_cidrs: ['10.0.0.0/8'] });
    const outside = await run();
    expect([errorCode(outside), outside.status], outside.stderr).toEqual(['denied', 4]);
    await asRoot('north', 'POST', 'auth/approle/role/treasury-north', { token_bound_cidrs: ['127.0.0.0/8'] });
    expect((await run()).status).toBe(0);
  });
});
