import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { request, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { beforeAll, expect } from 'vitest';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { renderRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import type { ServerName } from '../../servers.ts';
import { baoBinary, SERVER, serverVariable } from '../../support/server.ts';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { mountKv } from '../../support/kv.ts';
import { PASSWORD, passwordFor } from '../../support/password.ts';
import { quorate } from '../../support/quorate.ts';

/** Two clusters with a node's share each, and what a proof says of them. */

export const NODES = ['north', 'south'] as const;
export type Name = (typeof NODES)[number];

export const ENTRY = 'mpc/data/treasury/envelopes';
export const SHARE = 'ciphertext-that-nobody-exports';
export const FILES = ['north.separation.json', 'south.separation.json'];

export const rule = (path: string, ...words: readonly string[]): string =>
  `path "${path}" { capabilities = ${JSON.stringify(words)} }\n`;

export interface Told {
  readonly verdict: string;
  readonly error?: { readonly code: string };
  readonly exports: readonly { readonly signedBy: string | null }[];
  readonly breaches: readonly {
    readonly code: string;
    readonly who: string;
    readonly mend: string;
    readonly ways: readonly { readonly node: string; readonly steps: readonly { readonly text: string }[] }[];
  }[];
  readonly doubts: readonly { readonly code: string; readonly what: string; readonly cluster?: string }[];
  readonly notes: readonly { readonly code: string; readonly what: string }[];
  readonly secondEngine?: object;
}

/** Both for the tests of a file or `describe`, with a folder that has what `separation` needs; all of it is exported. */
export function twoClusters(north: ServerName = SERVER) {
  const clusters = { north: sharedCluster({ peers: 1, server: north }), south: sharedCluster({ peers: 1 }) };
  let folder = '';

  const run = (args: readonly string[], env?: Readonly<Record<string, string>>) =>
    quorate(args, { cwd: folder, launcher: true, ...omitUndefined({ env }) });

  /** A request straight to a server; by default as root. */
  async function ask(name: Name, method: string, path: string, body?: unknown, token?: string) {
    const { cluster, rootToken } = clusters[name]();
    return callPeer(cluster, 0, method, path, { token: token ?? rootToken, ...omitUndefined({ body }) });
  }

  async function must(name: Name, path: string, body: unknown): Promise<unknown> {
    const reply = await ask(name, 'POST', path, body);
    if (reply.status >= 300) throw new Error(`${path}: ${JSON.stringify(reply.body)}`);
    return reply.body;
  }

  const policy = (name: Name, called: string, ...rules: readonly string[]) =>
    must(name, `sys/policies/acl/${called}`, { policy: rules.join('') });
  const user = (name: Name, called: string, ...policies: readonly string[]) =>
    must(name, `auth/userpass/users/${called}`, {
      ...passwordFor(clusters[name]().cluster.flavour),
      token_policies: policies,
    });
  const logIn = async (name: Name, called: string): Promise<string> =>
    String(at(await must(name, `auth/userpass/login/${called}`, { password: PASSWORD }), 'auth', 'client_token'));

  /** A node's home as it should be, with people who are on both clusters and reach no share. */
  async function furnish(name: Name, exporting: string): Promise<void> {
    await mountKv(clusters[name](), 'mpc');
    await must(name, ENTRY, { data: { share: `${SHARE}-${name}` } });
    await policy(name, `treasury-${name}`, rule(ENTRY, 'create', 'read', 'update'));
    for (const type of ['approle', 'userpass', 'cert', 'kubernetes', 'jwt'])
      await must(name, `sys/auth/${type}`, { type });
    await must(name, `auth/approle/role/treasury-${name}`, {
      token_policies: [`treasury-${name}`],
      token_no_default_policy: true,
    });
    await policy(name, 'web', rule('secret/*', 'read'));
    for (const who of ['alice', 'bob', 'carol']) await user(name, who, 'web');
    await policy(name, 'separation-export', exporting);
    const token = await must(name, 'auth/token/create', { policies: ['separation-export'], no_default_policy: true });
    await writeFile(join(folder, `${name}.token`), String(at(token, 'auth', 'client_token')), { mode: 0o600 });
  }

  async function exportBoth(): Promise<void> {
    for (const name of NODES) {
      await rm(join(folder, `${name}.separation.json`), { force: true });
      await rm(join(folder, `${name}.separation.json.sig`), { force: true });
    }
    const ended = await Promise.all(
      NODES.map((name) => run(['separation', 'export', '--cluster', name, '--key', 'signer'])),
    );
    expect(ended.map(({ status }) => status)).toEqual([0, 0]);
  }

  const prove = async (...more: readonly string[]) =>
    run(['separation', 'prove', ...FILES, '--allowed-signers', 'signers', ...more], {
      QUORATE_BAO: await baoBinary(),
      ...(await serverVariable()),
    });
  async function told(...more: readonly string[]): Promise<{ readonly status: number | null; readonly value: Told }> {
    const { status, stdout } = await prove('--format', 'json', ...(more.length === 0 ? ['--without-server'] : more));
    return { status, value: JSON.parse(stdout) as Told };
  }

  async function writeConfig(): Promise<void> {
    const described = await Promise.all(
      NODES.map(async (name, index) => {
        const { cluster } = clusters[name]();
        const roster = rosterOf(clusters[name]().shares, { cluster: name, threshold: 2 });
        const shares = roster.shares.map((share) => ({ ...share, holder: `${share.holder} ${index}` }));
        await writeFile(join(folder, `${name}.roster.yaml`), renderRoster({ ...roster, shares }));
        return `  ${name}:
    ca: ${cluster.caFile}
    roster: ${name}.roster.yaml
    auth: { method: token-file, file: ${name}.token }
    peers: [{ name: ${name}, address: "${cluster.peers[0]?.address ?? ''}" }]\n`;
      }),
    );
    const key = `ed25519:${'A'.repeat(43)}=`;
    const nodes = NODES.map((name) => `      ${name}: { cluster: ${name}, signing-key: "${key}" }\n`).join('');
    const wallets = `wallets:\n  treasury:\n    threshold: 2\n    nodes:\n${nodes}`;
    await writeFile(join(folder, 'quorate.yaml'), `clusters:\n${described.join('')}${wallets}`);
  }

  /** Both clusters as they should be, and exported. */
  beforeAll(async () => {
    folder = await temporaryFolder();
    await promisify(execFile)('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(folder, 'signer')]);
    await writeFile(join(folder, 'signers'), `auditor ${await readFile(join(folder, 'signer.pub'), 'utf8')}`);
    const { stdout } = await run(['separation', 'export', '--print-policy']);
    await Promise.all(NODES.map((name) => furnish(name, stdout)));
    await writeConfig();
    await exportBoth();
  });

  return {
    ...{ clusters, run, ask, must, policy, user, logIn, exportBoth, prove, told },
    get folder() {
      return folder;
    },
  };
}

/** The token that a certificate brings. */
export async function certificateLogin(url: string, tls: RequestOptions): Promise<string> {
  const reply = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { ...tls, method: 'POST', agent: false }, resolve)
      .on('error', reject)
      .end('{}');
  });
  return String(at(await json(reply), 'auth', 'client_token'));
}
