import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, expect } from 'vitest';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { callPeer, type LiveCluster, sharedCluster, temporaryFolder } from '../support/cluster.ts';
import { at } from '../support/http.ts';
import { mountKv } from '../support/kv.ts';
import { PASSWORD, passwordFor } from '../support/password.ts';
import { quorate, type Running } from '../support/quorate.ts';

/** A policy of somebody who administers a server, and has no root token. */
const ADMIN = `
path "sys/*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
path "auth/*" { capabilities = ["create", "read", "update", "delete", "list", "sudo"] }
path "kv/*" { capabilities = ["create", "read", "update"] }
path "mpc/*" { capabilities = ["read"] }`;

/** Calls that must succeed, or be refused where `status` says so. */
export type Call = (
  method: string,
  path: string,
  options?: { readonly body?: unknown; readonly token?: string; readonly status?: number },
) => Promise<unknown>;

/** Calls one peer, as root unless `token` says otherwise; an empty one is none. */
export function callerOf({ cluster, rootToken }: LiveCluster, peer = 0): Call {
  return async (method, path, { body, token = rootToken, status } = {}) => {
    const reply = await callPeer(cluster, peer, method, path, {
      ...(token === '' ? {} : { token }),
      ...omitUndefined({ body }),
    });
    const isWell = status === undefined ? reply.status < 300 : reply.status === status;
    if (!isWell) throw new Error(`${method} ${path} answered ${reply.status}`);
    return reply.body;
  };
}

/** A server whose audit log is on, with people who log in by their passwords. */
interface Audited {
  readonly live: LiveCluster;
  readonly call: Call;
  /** The token of somebody who administers it. */
  readonly admin: string;
}

/** One for all tests of a `describe`, with KV stores at these mounts. */
export function auditedServer(mounts: readonly string[] = []): () => Audited {
  const shared = sharedCluster({ peers: 1 });
  let admin = '';
  beforeAll(async () => {
    await callerOf(shared())('POST', 'sys/auth/userpass', { body: { type: 'userpass' } });
    for (const mount of mounts) await mountKv(shared(), mount);
    admin = await addUser(shared(), 'ada', ADMIN);
  });
  return () => ({ live: shared(), call: callerOf(shared()), admin });
}

/** A person with a password, who may do what `policy` says. @returns their token. */
export async function addUser(live: LiveCluster, name: string, policy: string): Promise<string> {
  const call = callerOf(live);
  await call('PUT', `sys/policies/acl/${name}`, { body: { policy } });
  await call('POST', `auth/userpass/users/${name}`, {
    body: { ...passwordFor(live.cluster.flavour), token_policies: name },
  });
  return logIn(call, name);
}

export async function logIn(call: Call, name: string): Promise<string> {
  const reply = await call('POST', `auth/userpass/login/${name}`, { body: { password: PASSWORD }, token: '' });
  return String(at(reply, 'auth', 'client_token'));
}

export interface Found {
  readonly rule: string;
  readonly what: string;
  readonly who?: string;
  readonly from?: string;
  readonly count: number;
  readonly severity: string;
  readonly path?: string;
  readonly refused?: boolean;
  readonly labels?: Readonly<Record<string, string>>;
}

export interface Told {
  readonly id: string;
  readonly state: string;
  readonly rule: string;
  readonly what: string;
}

/** The alerts that a running `quorate watch` has printed until now, each when its line was whole. */
export function toldBy({ child }: Running): Told[] {
  const told: Told[] = [];
  if (child.stdout === null) throw new Error('it prints nowhere');
  createInterface(child.stdout).on('line', (line) => told.push(JSON.parse(line) as Told));
  return told;
}

/** What `quorate watch --once` finds in what a peer logs while `work` is done. @param folder where it runs */
export async function foundIn(
  { cluster }: LiveCluster,
  work: () => Promise<unknown>,
  folder?: string,
): Promise<Found[]> {
  const { auditFile } = cluster.peers[0]!;
  const before = (await readFile(auditFile)).length;
  await work();
  const cwd = folder ?? (await temporaryFolder());
  await writeFile(join(cwd, 'part.log'), (await readFile(auditFile)).subarray(before));
  const ended = await quorate(['watch', '--once', 'part.log', '--format', 'json'], { cwd });
  const { alerts } = JSON.parse(ended.stdout) as { alerts: Found[] };
  expect([ended.status, ended.stderr]).toEqual([alerts.length === 0 ? 0 : 5, '']);
  return alerts;
}

export const briefly = (found: readonly Found[]): string[] => found.map(({ rule, what }) => `${rule}: ${what}`);
