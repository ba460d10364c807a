// Servers: none
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, stat, watch, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderYaml } from '../../../../src/core/documents/yaml.ts';
import { createSignerFromPem } from '../../../../src/wallet/shares/signing.ts';
import { isTmpfs } from '../../../../src/core/platform/memory.ts';
import { NODE_TLS_FILES, writeNodeTlsFiles } from '../../../../src/wallet/tls/node-certificate.ts';
import { getNodeHostName, verifyNodeRootCertificate } from '../../../../src/wallet/tls/root-certificate.ts';
import { IS_SAMPLED } from '../../../sample.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { NO_GO } from '../../../support/go.ts';
import { type Ended, errorCode, quorate, startQuorate } from '../../../support/quorate.ts';
import { skipWithout } from '../../../support/skip-without.ts';
import { softHsm } from '../../../support/softhsm.ts';
import { waitUntil } from '../../../support/wait.ts';
import {
  askOnce,
  goProgram,
  node,
  nodeClient,
  nodeServer,
  openssl,
  portOfServer,
  type Program,
} from '../../tls/programs.ts';

const NODES = ['north', 'south', 'east'] as const;
type Name = (typeof NODES)[number];

let folder: string;
let env: Readonly<Record<string, string>>;
const keys = new Map<Name, string>();
const roots = new Map<Name, string>();
let programs: Readonly<Record<string, Program>>;

const run = (...args: readonly string[]): Promise<Ended> => quorate(args, { cwd: folder, launcher: true, env });
const on = (name: Name): string[] => ['--node', name, '--home', name];
const renew = (name: Name): Promise<Ended> => run('node', 'tls', 'treasury', ...on(name), '--output', `${name}-tls`);
const check = (...more: readonly string[]): Promise<Ended> => run('node', 'tls', 'treasury', '--check', ...more);
const of = (name: string): string => getNodeHostName('treasury', name);

async function json(...args: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const { status, stdout, stderr } = await run(...args, '--format', 'json');
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout) as Record<string, string>;
}

async function describeWallet(pinned: ReadonlyMap<Name, string> = roots): Promise<void> {
  const nodes = NODES.map((name) => [
    name,
    { 'cluster': name, 'signing-key': keys.get(name), ...(pinned.has(name) ? { 'tls-root': pinned.get(name) } : {}) },
  ]);
  const clusters = NODES.map((name, at) => [
    name,
    { ca: 'ca.pem', peers: [{ name, address: `https://127.0.0.1:${at + 1}` }] },
  ]);
  const wallets = { treasury: { threshold: 2, nodes: Object.fromEntries(nodes) as unknown } };
  await writeFile(
    join(folder, 'quorate.yaml'),
    renderYaml({ clusters: Object.fromEntries(clusters) as unknown, wallets }),
  );
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const hsm = await softHsm();
  const token = await hsm.addToken('east');
  await writeFile(join(folder, 'pin'), token.pin, { mode: 0o600 });
  env = { ...hsm.env, QUORATE_PIN_FILE: join(folder, 'pin') };
  for (const name of NODES) {
    await mkdir(join(folder, name), { mode: 0o700 });
    const inToken = name === 'east' ? ['--module', hsm.module, '--token', 'east'] : [];
    const { signingKey = '' } = await json('shares', 'enroll', 'treasury', '--home', name, ...inToken);
    keys.set(name, signingKey);
  }
  await describeWallet();
  for (const name of NODES) {
    const { tlsRoot = '' } = await json('node', 'tls', 'treasury', ...on(name), '--root', '--name', `${name}.example`);
    roots.set(name, tlsRoot);
  }
  await describeWallet();
  for (const name of NODES) expect((await renew(name)).status).toBe(0);
  // On a new machine Go first compiles its standard library, which takes longer than all of these tests.
  const isWithGo = NO_GO === undefined && !IS_SAMPLED;
  programs = { node, openssl, ...(isWithGo ? { go: await goProgram(folder) } : {}) };
});

/** A certificate for `name` that south's stolen key vouches for, in a folder like that of a node. */
async function forge(name: string, issuer: Name = 'south'): Promise<string> {
  const [own, east] = await Promise.all(
    [issuer, 'east' as const].map((one) =>
      verifyNodeRootCertificate('treasury', one, keys.get(one) ?? '', roots.get(one) ?? ''),
    ),
  );
  if (own === undefined || east === undefined) throw new Error('there are two');
  const stolen = createSignerFromPem(await readFile(join(folder, 'south/signing.key'), 'utf8'));
  const forged = join(folder, `forged-${name}-${issuer}`);
  await writeNodeTlsFiles(forged, 'treasury', { own: { ...own, names: [name] }, peers: [east] }, stolen);
  return forged;
}

describe('nodes that trust each other by their own roots', () => {
  it('connect, whatever library and kind of key they use', async () => {
    for (const [server, { serve }] of Object.entries(programs)) {
      const port = await serve(join(folder, 'east-tls'));
      for (const [client, { ask }] of Object.entries(programs)) {
        const answer = await ask(port, of('east'), join(folder, 'north-tls'));
        expect([server, client, answer]).toEqual([
          server,
          client,
          server === 'openssl' ? 'olleh' : `hello ${of('north')}`,
        ]);
      }
    }
  });

  it('take a stolen key for its own node only, as a client and as a server', async () => {
    const own = await forge(of('south'));
    const forgeries = [await forge(of('north')), await forge('north.example'), await forge(of('north'), 'north')];
    for (const [name, { ask, serve }] of Object.entries(programs)) {
      const port = await serve(join(folder, 'east-tls'));
      expect(await node.ask(port, of('east'), own)).toMatch(/^(?:hello south\.|olleh)/);
      expect(await ask(await node.serve(own), of('south'), join(folder, 'east-tls'))).toBe(`hello ${of('east')}`);
      for (const forged of forgeries) {
        await expect(node.ask(port, of('east'), forged), `${name} as a server`).rejects.toThrow();
        const there = await node.serve(forged);
        const asked = forged.includes('example') ? 'north.example' : of('north');
        await expect(ask(there, asked, join(folder, 'east-tls')), `${name} as a client`).rejects.toThrow(
          /permitted subtree|not permitted by any constraint|signature|verif|unknown authority/i,
        );
      }
    }
  });

  it('refuse a peer without a certificate, and a root that is not pinned', async () => {
    const port = await node.serve(join(folder, 'east-tls'));
    const stranger = join(folder, 'stranger');
    await mkdir(stranger);
    const { generateKeyPairSync } = await import('node:crypto');
    const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
    const own = await verifyNodeRootCertificate('treasury', 'north', keys.get('north') ?? '', roots.get('north') ?? '');
    const east = await verifyNodeRootCertificate('treasury', 'east', keys.get('east') ?? '', roots.get('east') ?? '');
    await writeNodeTlsFiles(stranger, 'treasury', { own, peers: [east] }, createSignerFromPem(pem));
    await expect(node.ask(port, of('east'), stranger)).rejects.toThrow();
  });
});

describe('a renewal', () => {
  /** A connection of south to north. */
  const open = async (port: number): Promise<TLSSocket> => {
    const socket = nodeClient(port, of('north'), join(folder, 'south-tls'));
    expect(await askOnce(socket)).toBe(`hello ${of('south')}`);
    return socket;
  };

  it('leaves connections open, and the next ones get the new certificate', async () => {
    const reloading = Object.entries(programs).filter(([name]) => name !== 'openssl');
    for (const [, { serve }] of reloading) {
      const port = await serve(join(folder, 'north-tls'));
      const before = await open(port);
      const { serialNumber } = before.getPeerCertificate();
      expect((await renew('north')).status).toBe(0);
      await waitUntil('a new connection has the new certificate', async () => {
        const next = await open(port);
        const { serialNumber: nextNumber } = next.getPeerCertificate();
        next.destroy();
        return nextNumber !== serialNumber;
      });
      expect(await askOnce(before)).toBe(`hello ${of('south')}`);
      before.destroy();
    }
  });

  it('needs no files where the program runs it, as the manual shows', async () => {
    const identity = async (): Promise<SecureContextOptions> => {
      const args = ['node', 'tls', 'treasury', ...on('north'), '--output', '-'];
      const { stdout, stderr } = await startQuorate(args, { cwd: folder, launcher: true, env }).ended;
      expect(stderr).toBe('');
      const tls = JSON.parse(stdout) as { readonly node: string; readonly peers: string };
      return { key: tls.node, cert: tls.node, ca: tls.peers };
    };
    const server = await nodeServer(await identity());
    const before = await open(portOfServer(server));
    server.setSecureContext(await identity());
    const next = await open(portOfServer(server));
    expect(next.getPeerCertificate().serialNumber).not.toBe(before.getPeerCertificate().serialNumber);
    expect(await askOnce(before)).toBe(`hello ${of('south')}`);
    for (const socket of [before, next]) socket.destroy();
    expect(existsSync(join(folder, '-'))).toBe(false);
    expect(errorCode(await check(...on('north'), '--output', '-'))).toBe('usage');
  });

  it('that is killed leaves whole files', async () => {
    const target = join(folder, 'north-tls');
    for (const file of [NODE_TLS_FILES.peers, NODE_TLS_FILES.node, NODE_TLS_FILES.node]) {
      const stop = new AbortController();
      const seen = watch(target, { signal: stop.signal });
      const { child, ended } = startQuorate(['node', 'tls', 'treasury', ...on('north'), '--output', target], {
        ...{ cwd: folder, env },
      });
      for await (const { filename } of seen) {
        if (filename?.startsWith(`${file}.`) === true) break;
      }
      child.kill('SIGKILL');
      await ended;
      stop.abort();
      expect(await check(...on('north'), '--output', 'north-tls')).toMatchObject({ status: 0 });
    }
  });
});

describe('node tls --check', () => {
  it('says what is pinned, until when', async () => {
    const { status, stdout } = await check(...on('north'), '--output', 'north-tls');
    expect(status).toBe(0);
    expect(stdout).toMatch(/^good +north +valid until .*: north\.treasury\.quorate\.internal, north\.example$/m);
    expect(stdout).toMatch(/^good +north +valid until .*: the files in north-tls$/m);
    expect((await check()).status).toBe(0);
  });

  it('finds what is missing, of another node, or without limits', async () => {
    const cases: readonly (readonly [Map<Name, string>, RegExp])[] = [
      [new Map([...roots].slice(0, 2)), /^WRONG +east +has no TLS root certificate/m],
      [
        new Map([...roots, ['south', roots.get('north') ?? '']]),
        /^WRONG +south .*not signed with the node's signing key/m,
      ],
    ];
    try {
      for (const [pinned, expected] of cases) {
        await describeWallet(pinned);
        const { status, stdout } = await check();
        expect([status, stdout]).toEqual([5, expect.stringMatching(expected)]);
        expect((await renew('north')).status).not.toBe(0);
      }
    } finally {
      await describeWallet();
    }
  });

  it('finds files that nobody wrote, renewed, or that are of another node', async () => {
    const north = (output: string): Promise<Ended> => check(...on('north'), '--output', output);
    expect((await north('nowhere')).status).toBe(5);
    expect((await north('south-tls')).stdout).toMatch(/^WRONG .*does not belong to this node/m);
  });
});

it('is carried by units that systemd takes', async () => {
  skipWithout('systemd');
  await mkdir(join(folder, 'units'));
  const files = {
    'quorate-node.service': 'node',
    'quorate-node-tls.service': 'renewal',
    'quorate-node-tls.timer': 'timer',
  };
  for (const [file, unit] of Object.entries(files)) {
    const program = unit === 'node' ? ['--', '/bin/true'] : [];
    const reload = unit === 'timer' ? [] : ['--reload', 'SIGUSR1'];
    const args = ['--node', 'north', '--tls', '--unit', unit, '--quorate', '/bin/true', ...reload, ...program];
    const { status, stdout, stderr } = await run('deploy', 'systemd', 'treasury', ...args);
    expect(status, stderr).toBe(0);
    await writeFile(join(folder, 'units', file), stdout);
  }
  const units = Object.keys(files).map((file) => join(folder, 'units', file));
  const checked = promisify(execFile)('systemd-analyze', ['verify', '--man=no', ...units]);
  const { stderr } = (await checked.catch((error: unknown) => error)) as { readonly stderr: string };
  // What it says of other units on the machine, or of a bus that is not there, is not ours.
  expect(stderr.split('\n').filter((line) => /quorate-node[\w-]*\.(?:service|timer):/.test(line))).toEqual([]);
});

it('is carried by manifests only where the certificates have the names of the pods', async () => {
  const args = ['--tls', '--image', 'mpc@sha256:00', '--port', '7000', '--', 'mpc-node'];
  const refused = await run('deploy', 'kubernetes', 'treasury', ...args);
  expect(errorCode(refused)).toBe('policy');
  expect(refused.stderr.replace(/\s+/g, ' ')).toContain('--name quorate-node-0.quorate-node.treasury-north');
});

it('a name that another node has is refused', async () => {
  const args = ['node', 'tls', 'treasury', ...on('south'), '--root', '--name', 'quorate.internal'];
  const { tlsRoot = '' } = await json(...args);
  await describeWallet(new Map([...roots, ['south', tlsRoot]]));
  try {
    expect((await check()).status).toBe(5);
    expect(errorCode(await renew('north'))).toBe('policy');
  } finally {
    await describeWallet();
  }
});

it('a certificate is valid for a day, and its key is readable by its owner only', async () => {
  const file = join(folder, 'north-tls', NODE_TLS_FILES.node);
  const { validToDate, validFromDate } = new X509Certificate(await readFile(file));
  expect(validToDate.getTime() - validFromDate.getTime()).toBeLessThanOrEqual(25 * 60 * 60 * 1000);
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  const onDisk = isTmpfs(folder) === false;
  expect((await renew('north')).stderr.includes('where the private key may persist')).toBe(onDisk);
});
