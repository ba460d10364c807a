// Servers: openbao (tests the installation, for which one server is enough)
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { HEAD, TAIL } from '../../bin/start.ts';
import { version } from '../../src/core/package-info.ts';
import { KmsPluginClient } from '../../src/hsm/kms/plugin-client.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { listen, type Play, SEAL_STATUS } from '../support/listener.ts';
import { runProgram } from '../wallet/library/run-program.ts';

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, '../..');
const NODES = join(ROOT, '.setup/nodes/node_modules');

/** By label; bin/setup --extended installs those that are not the one running this. */
const nodes: Readonly<Record<string, string>> = {
  'the oldest Node': join(NODES, 'node-22/bin/node'),
  'the Node of the checkout': process.execPath,
  'the newest Node': join(NODES, 'node-26/bin/node'),
};

const CONSUMER = `
  import { type Handover, readHandover, writeShare } from 'quorate/node';
  const handover: Handover = readHandover();
  const { scheme, index, commitment, share } = handover.current;
  // @ts-expect-error: fails if the declarations were lost and everything is any
  index satisfies number;
  writeShare({ scheme, index, commitment, run: 'second', share });
  handover.wipe();
`;

let folder: string;
let tarball: string;
let packed: string[];
let quorate: string;
let installed: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-package-'));
  tarball = await pack(ROOT);
  const { stdout } = await run('tar', ['-tzf', tarball]);
  packed = stdout.trimEnd().split('\n');
  const prefix = join(folder, 'prefix');
  const options = ['--prefix', prefix, '--omit=optional', '--ignore-scripts', '--no-audit', '--no-fund', '--offline'];
  await run('npm', ['install', '-g', ...options, tarball], { cwd: folder });
  quorate = join(prefix, 'bin/quorate');
  installed = join(prefix, 'lib/node_modules/quorate');
});

afterAll(() => rm(folder, { recursive: true, force: true }));

/** The scripts would build dist/ anew under the feet of other tests; bin/setup has just built it the same way. */
async function pack(checkout: string): Promise<string> {
  const target = await mkdtemp(join(folder, 'packed-'));
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', target], { cwd: checkout });
  const [name = ''] = await readdir(target);
  return join(target, name);
}

/** What a single server answers to the questions of `quorate status`. */
const unsealed: Play = ({ url }, reply) => {
  if (url.endsWith('/health')) {
    reply(200, { initialized: true, sealed: false, standby: false, server_time_utc: Math.floor(Date.now() / 1000) });
  } else reply(200, url.endsWith('/leader') ? { ha_enabled: false } : SEAL_STATUS);
};

describe('the installed package', () => {
  for (const [label, node] of Object.entries(nodes)) {
    it(`starts on ${label}`, async () => {
      expect(existsSync(node)).toBe(true);
      const env = { ...process.env, QUORATE_NODE: node };
      expect((await run(quorate, ['--version'], { env })).stdout).toContain(version);
      expect((await run(quorate, ['--help'], { env })).stdout).toContain('unseal');
    });
  }

  it('trusts the authorities that it is told to, and the machine’s and Node’s own only where none is named', async () => {
    const [ours, other] = await Promise.all([generateClusterCertificates(['a']), generateClusterCertificates(['b'])]);
    const [ca, otherCa] = [join(folder, 'ca.pem'), join(folder, 'other.pem')];
    await Promise.all([writeFile(ca, ours.ca), writeFile(otherCa, other.ca)]);
    const own = ours.peers[0]!;
    const server = await listen(unsealed, { tls: { cert: own.certificate, key: own.key.exposeText() } });
    const pin = new X509Certificate(own.certificate).fingerprint256;
    const status = async (
      QUORATE_NODE: string,
      more: Record<string, string>,
      flags: string[] = [],
    ): Promise<string> => {
      const env = { PATH: process.env['PATH'], BAO_ADDR: server.address, QUORATE_NODE, ...more };
      const args = ['status', '--format', 'json', ...flags];
      const done = run(quorate, args, { env, cwd: folder }).catch((error: unknown) => error as { stdout: string });
      const { peers } = JSON.parse((await done).stdout) as { peers: { state: string; fault?: { code: string } }[] };
      return peers[0]?.fault?.code ?? peers[0]?.state ?? '';
    };
    try {
      for (const node of Object.values(nodes)) {
        expect({
          'a CA': await status(node, { BAO_CACERT: ca }),
          'one more for Node': await status(node, { NODE_EXTRA_CA_CERTS: ca }),
          'a pin': await status(node, {}, ['--pin', pin]),
          'the machine’s file': await status(node, { SSL_CERT_FILE: ca }),
          'the machine’s folder': await status(node, { SSL_CERT_DIR: folder }),
          'nothing': await status(node, {}),
          'another CA': await status(node, { BAO_CACERT: otherCa, NODE_EXTRA_CA_CERTS: ca, SSL_CERT_FILE: ca }),
          'another pin': await status(node, { NODE_EXTRA_CA_CERTS: ca }, ['--pin', '0'.repeat(64)]),
        }).toEqual({
          'a CA': 'active',
          'one more for Node': 'active',
          'a pin': 'active',
          'the machine’s file': 'active',
          'the machine’s folder': 'active',
          'nothing': 'server-identity',
          'another CA': 'server-identity',
          'another pin': 'server-identity',
        });
      }
    } finally {
      await server.close();
    }
  });

  it('holds the bundle, the manual, the ready ceremonies and the licences, and nothing of the checkout', async () => {
    // What npm installs beside it (a global install brings optional packages from its cache) is not asked here.
    const top = new Set(packed.map((path) => path.split('/')[1]));
    expect([...top].sort()).toEqual([
      'CHANGELOG.md',
      'LICENSE',
      'README.md',
      'bin',
      'ceremonies',
      'dist',
      'docs',
      'examples',
      'package.json',
    ]);
    expect(await readdir(join(installed, 'bin'))).toEqual(['quorate']);
    expect(await readdir(join(installed, 'dist'))).toEqual(
      expect.arrayContaining(['THIRD-PARTY-LICENSES.txt', 'openpgp', 'prebuilt']),
    );
    const readLicence = (name: string): Promise<string> => readFile(join(installed, 'dist/openpgp', name), 'utf8');
    expect(await readLicence('LICENSE')).toMatch(/^\s+GNU LESSER GENERAL PUBLIC LICENSE\s+Version 3,/);
    expect(await readLicence('GPL-3.0.txt')).toMatch(/^\s+GNU GENERAL PUBLIC LICENSE\s+Version 3,[^]+END OF TERMS/);
    const manual = await readFile(join(folder, 'prefix/share/man/man1/quorate.1'), 'utf8');
    expect(manual).toContain('.SS quorate unseal');
  });

  it('exports quorate/node, which a TypeScript program type-checks against and runs on every Node', async () => {
    const project = join(installed, '../..');
    await writeFile(join(project, 'consumer.mts'), CONSUMER);
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2022', lib: ['es2022'], types: [] };
    await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['consumer.mts'] }));
    const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
    expect(await runProgram([process.execPath, tsc, '--project', project])).toMatchObject({ status: 0, stdout: '' });

    const share = { scheme: 'dkls23', index: 0, commitment: ['02ab'], run: 'first', share: 'YWJj' };
    const entry = { ...share, epoch: 1, threshold: 2, indexes: { north: 0, south: 1 }, challenge: '00'.repeat(32) };
    const handover = { wallet: 'treasury', node: 'north', shares: [entry] };
    for (const node of Object.values(nodes)) {
      const { stdout, stderr } = await runProgram([node, join(project, 'consumer.mjs')], handover);
      expect(stderr).toBe('');
      expect(JSON.parse(stdout)).toEqual({ ...share, run: 'second' });
    }
  });

  it('resolves every path that it would resolve without an exports map', () => {
    const { resolve } = createRequire(join(installed, '../../consumer.cjs'));
    const tryResolve = (request: string): string | undefined => {
      try {
        return resolve(request);
      } catch {
        return undefined;
      }
    };
    const files = packed.map((path) => path.replace('package/', ''));
    // require() also accepts a folder, and a file without its extension. dist/node and the schemas are newer than the exports map.
    const shortened = files
      .filter((path) => !/^(?:dist\/node|docs\/schemas)\//.test(path))
      .flatMap((path) => [dirname(path), path.replace(/\.(js|json|node)$/, '')]);
    const paths = [...new Set([...files, ...shortened])].filter((path) => tryResolve(join(installed, path)));
    expect(paths).toEqual(expect.arrayContaining(['package', 'package.json', 'dist/quorate.cjs', 'bin/quorate']));
    expect(paths.filter((path) => tryResolve(`quorate/${path}`) !== tryResolve(join(installed, path)))).toEqual([]);
  });

  it('has an example node that generates a key, with each participant on another Node', async () => {
    const example = join(installed, 'dist/examples/frost-node.cjs');
    const options = ['--mailbox', join(folder, 'mailbox'), '--nodes', '0,1,2', '--threshold', '2'];
    const results = await Promise.all(
      Object.values(nodes).map((node, at) => runProgram([node, example, 'keygen', '--node', `${at}`, ...options])),
    );
    expect(results).toMatchObject(results.map(() => ({ status: 0, stderr: '' })));
    expect(JSON.parse(results[2]!.stdout)).toMatchObject({ scheme: 'feldman-ed25519', index: 3 });
  });

  it('says by checksums what it is', async () => {
    const { stdout } = await run('sha256sum', ['--check', '--strict', 'SHA256SUMS'], { cwd: join(installed, 'dist') });
    for (const file of ['chunks/main.cjs', 'node/node.js', 'examples/frost-node.cjs'])
      expect(stdout).toContain(`${file}: OK`);
  });

  it('lists for scanners every package that is in it', async () => {
    const text = await readFile(join(installed, 'dist/sbom.cdx.json'), 'utf8');
    const sbom = JSON.parse(text) as { components: { purl: string; licenses: unknown[] }[]; metadata: unknown };
    const listed = sbom.components.map(({ purl }) => decodeURIComponent(purl));
    const licences = ['dist', 'dist/kms', 'dist/examples'].map((path) =>
      readFile(join(installed, path, 'THIRD-PARTY-LICENSES.txt'), 'utf8'),
    );
    const heads = (await Promise.all(licences)).flatMap((one) =>
      Array.from(one.matchAll(/(?:packages\.|-{80})\n\n(\S+) (\S+)/g), ([, name, its]) => `pkg:npm/${name}@${its}`),
    );
    const { version: openpgp } = JSON.parse(await readFile(join(installed, 'dist/openpgp/package.json'), 'utf8')) as {
      version: string;
    };
    expect(listed.join()).not.toContain('silencelaboratories');
    expect(heads.length).toBeGreaterThan(50);
    expect(listed.sort()).toEqual([...new Set([...heads, `pkg:npm/openpgp@${openpgp}`])].sort());
    expect(sbom.components.filter(({ licenses }) => licenses.length !== 1)).toEqual([]);
    expect(sbom.metadata).toMatchObject({ component: { name: 'quorate', version } });
  });

  it('has the same bytes when the same source is built in another folder', async () => {
    const other = join(folder, 'another-checkout');
    await mkdir(other);
    // What the image is built from is enough.
    const copied = (await readFile(join(ROOT, 'Containerfile'), 'utf8')).matchAll(/^COPY (?!--)(.+) \S+$/gm);
    const parts = Array.from(copied, ([, paths = '']) => paths.split(' ')).flat();
    await run('cp', ['-a', ...parts, other], { cwd: ROOT });
    // Vitest keeps files of its own beside the packages, which come and go.
    const packages = (await readdir(join(ROOT, 'node_modules'))).filter((name) => !name.startsWith('.'));
    await mkdir(join(other, 'node_modules'));
    await run('cp', ['-a', ...packages, join(other, 'node_modules')], { cwd: join(ROOT, 'node_modules') });
    await run(process.execPath, [join(other, 'bin/build.ts'), 'addon', 'bundle'], { cwd: folder });
    // First by their files, so that a difference has a name.
    const sums = 'dist/SHA256SUMS';
    expect(await readFile(join(other, sums), 'utf8')).toBe(await readFile(join(ROOT, sums), 'utf8'));
    expect((await readFile(await pack(other))).equals(await readFile(tarball))).toBe(true);
  });

  it('brings what V8 made of its chunks, which the Node that built it takes and others pass over', async () => {
    const taken = `
      const { readdirSync, readFileSync } = require('node:fs');
      const { Script } = require('node:vm');
      const [dist, head, tail] = process.argv.slice(1);
      for (const name of readdirSync(dist + '/cache')) {
        const text = head + readFileSync(dist + '/chunks/' + name, 'utf8') + tail;
        const cachedData = readFileSync(dist + '/cache/' + name).subarray(0, -4);
        if (!new Script(text, { cachedData }).cachedDataRejected) console.log(name);
      }`;
    const takenBy = async (node: string): Promise<string[]> => {
      const env = { ...process.env, NODE_OPTIONS: '' };
      const { stdout } = await run(node, ['-e', taken, join(installed, 'dist'), HEAD, TAIL], { env });
      return stdout.split('\n').filter((name) => name !== '');
    };
    expect(await takenBy(nodes['the Node of the checkout']!)).toEqual(await readdir(join(installed, 'dist/cache')));
    expect(await takenBy(nodes['the oldest Node']!)).toEqual([]);
    expect(await takenBy(nodes['the newest Node']!)).toEqual([]);
  });

  it('runs a chunk as it is, and not as it was when it was built', async () => {
    const changed = join(folder, 'changed');
    await cp(installed, changed, { recursive: true });
    const help = async (): Promise<string> =>
      (await run(join(changed, 'bin/quorate'), ['--help'], { env: { ...process.env, QUORATE_NODE: process.execPath } }))
        .stdout;
    const [was, is] = ['Start an MPC node', 'start an mpc NODE'];
    expect(await help()).toContain(was);
    const [main, cache] = ['chunks', 'cache'].map((part) => join(changed, 'dist', part, 'main.cjs')) as [
      string,
      string,
    ];
    await writeFile(main, (await readFile(main, 'utf8')).replace(was, is));
    expect(await help()).toContain(is);
    for (const broken of [
      new Uint8Array(),
      (await readFile(cache)).subarray(0, 100),
      (await readFile(cache)).fill(0, 64),
    ]) {
      await writeFile(cache, broken);
      expect(await help()).toContain(is);
    }
    await rm(join(changed, 'dist/cache'), { recursive: true });
    expect(await help()).toContain(is);
  });

  it('loads its PKCS#11 addon on every Node', async () => {
    const addon = join(installed, 'dist/prebuilt', `${process.platform}-${process.arch}`);
    for (const node of Object.values(nodes)) {
      const { stdout } = await run(node, ['-p', 'typeof require(process.argv[1]).PKCS11', addon]);
      expect(stdout).toBe('function\n');
    }
  });

  it('prints no configuration that it reads, whatever its packages are asked to print', async () => {
    const config = join(folder, 'broken.yaml');
    await writeFile(config, 'clusters: {canary: [');
    const env = {
      PATH: process.env['PATH'],
      QUORATE_NODE: process.execPath,
      LOG_TOKENS: '1',
      LOG_STREAM: '1',
      DEBUG: '*',
    };
    const done: unknown = await run(quorate, ['status', '--config', config], { env }).catch((error: unknown) => error);
    expect(done).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('document-invalid') as string });
    expect((done as { stderr: string }).stderr).not.toContain('canary');
  });

  it('has no two chunks that need each other first', async () => {
    const chunks = join(installed, 'dist/chunks');
    const needs = new Map<string, readonly string[]>();
    for (const name of await readdir(chunks)) {
      const text = await readFile(join(chunks, name), 'utf8');
      needs.set(
        name,
        Array.from(text.matchAll(/^(?:const|let) .*require\("\.\/(.+)"\);$/gm), ([, other = '']) => other),
      );
    }
    expect(needs.get('main.cjs')).not.toEqual([]);
    const done = new Set<string>();
    const circle = (name: string, above: readonly string[]): string | undefined => {
      if (above.includes(name)) return [...above, name].join(' -> ');
      if (done.has(name)) return undefined;
      done.add(name);
      return (needs.get(name) ?? []).map((other) => circle(other, [...above, name])).find((one) => one !== undefined);
    };
    expect([...needs.keys()].map((name) => circle(name, [])).filter((one) => one !== undefined)).toEqual([]);
  });

  it('puts its KMS plugin into a plugin folder, and has one that starts on every Node', async () => {
    for (const node of Object.values(nodes)) {
      const plugins = await mkdtemp(join(folder, 'plugins-'));
      const options = ['--dir', plugins, '--node', node, '--format', 'json'];
      const { stdout } = await run(quorate, ['hsm', 'plugin', 'install', ...options], {
        env: { ...process.env, QUORATE_NODE: process.execPath },
      });
      const { path, sha256 } = JSON.parse(stdout) as { path: string; sha256: string };
      const plugin = await KmsPluginClient.launch({ command: path, sha256, env: process.env });
      expect(await plugin.stop()).toBe(true);
    }
  });

  it('imports nothing while it runs: what is loaded as its chunks are can only require', async () => {
    const chunks = join(installed, 'dist/chunks');
    const { stdout } = await run('grep', ['-rnE', '(^|[^.A-Za-z_$])import\\(["`]', chunks]).catch(() => ({
      stdout: '',
    }));
    expect(stdout).toBe('');
  });

  it('has no axios in it', async () => {
    const chunks = join(installed, 'dist/chunks');
    const { stdout } = await run('grep', ['-rlE', 'AxiosError|follow-redirects', chunks]).catch(() => ({ stdout: '' }));
    expect(stdout).toBe('');
  });
});
