import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import type { Roster } from '../../src/ceremony-protocol/roster/schema.ts';
import { PEER_FILES } from '../../src/local-cluster/cluster-files.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { atThisEnd } from './at-end.ts';
import { callPeer, type LiveCluster, temporaryFolder } from './cluster.ts';
import { lastRecord, layDesk, rosterOf } from './desk.ts';
import { at, type HttpReply } from './http.ts';
import { type Ended, quorateHere } from './quorate.ts';
import { ceremonyToken } from './quorum.ts';
import { leader } from './rotation-faults.ts';
import { shareFiles } from './sealed.ts';
import { PATHS, serverVariable } from './server.ts';

/* An administrator's folder for restarts and snapshots, with the login that ceremonies/init.yaml leaves. */

export interface OperationsDesk {
  readonly folder: string;
  readonly roster: Roster;
  readonly env: Readonly<Record<string, string>>;
  /** The options that give a threshold of shares. */
  readonly shares: readonly string[];
  readonly run: (...args: readonly string[]) => Promise<Ended>;
  /** Resumes the newest ceremony. */
  readonly resume: (...args: readonly string[]) => Promise<Ended>;
}

interface DeskOptions {
  /** Default: a new token with the ceremony policy. */
  readonly token?: string;
  readonly roster?: Roster;
  /** The servers that quorate.yaml names. Default: those of `live`. */
  readonly cluster?: ThrowawayCluster;
  readonly env?: Readonly<Record<string, string>>;
}

export async function readRoster(
  live: LiveCluster,
  more: Partial<Parameters<typeof rosterOf>[1]> = {},
): Promise<Roster> {
  const { body } = await callPeer(live.cluster, await leader(live), 'GET', 'sys/seal-status');
  const options = { cluster: 'prod', clusterId: String(at(body, 'cluster_id')), threshold: live.threshold, ...more };
  return { ...rosterOf(live.shares, options), seal: at(body, 'recovery_seal') === true ? 'recovery' : 'shamir' };
}

export async function createOperationsDesk(live: LiveCluster, options: DeskOptions = {}): Promise<OperationsDesk> {
  const { cluster = live.cluster, roster = await readRoster(live), token = await ceremonyToken(live) } = options;
  const folder = await temporaryFolder();
  const peers = cluster.peers.map(({ name, address }) => ({ name, address }));
  await layDesk(folder, { prod: { peers, ca: cluster.caFile, roster } });
  const env = { VAULT_TOKEN: token, TMPDIR: folder, ...(await serverVariable()), ...options.env };
  const run = (...args: readonly string[]): Promise<Ended> => quorateHere(args, { cwd: folder, env });
  return {
    folder,
    roster,
    env,
    shares: await shareFiles(folder, live.shares.slice(0, live.threshold)),
    run,
    resume: async (...args) => run('ceremony', 'resume', (await lastRecord(folder)).folder, ...args),
  };
}

/** A request to the active node with the root token. @throws Error unless it succeeds, or finds nothing. */
export async function asRoot(live: LiveCluster, method: string, path: string, body?: unknown): Promise<HttpReply> {
  const reply = await callPeer(live.cluster, await leader(live), method, path, { token: live.rootToken, body });
  if (reply.status < 300 || (method === 'GET' && reply.status === 404)) return reply;
  throw new Error(`${method} ${path} answered ${reply.status} ${JSON.stringify(reply.body)}`);
}

/** Rotates the shares without quorate. */
export async function rotateShares(live: LiveCluster, shares: number, threshold: number): Promise<LiveCluster> {
  const isAuto = at((await asRoot(live, 'GET', 'sys/seal-status')).body, 'recovery_seal') === true;
  const path = isAuto ? PATHS.rotateRecovery : PATHS.rotateRoot;
  const payload = ({ body }: HttpReply): unknown => at(body, 'data') ?? body;
  let last = payload(await asRoot(live, 'PUT', `${path}/init`, { secret_shares: shares, secret_threshold: threshold }));
  const nonce = at(last, 'nonce');
  for (const key of live.shares.slice(0, live.threshold)) {
    last = payload(await asRoot(live, 'PUT', `${path}/update`, { key, nonce }));
  }
  return { ...live, shares: at(last, 'keys') as string[], threshold };
}

const CLIENT = `require('node:http').get({ socketPath: process.argv[2], path: '/' + process.env.QUORATE_PEER },
  (reply) => process.exit(reply.statusCode === 200 ? 0 : 7));`;

/**
 * Stands in for systemctl: returns a shell command that has `restart` called with the index of `$QUORATE_PEER`, waits
 * for it, and exits with status 7 if it throws.
 */
export async function serveRestarts(
  cluster: { readonly peers: readonly { readonly name: string }[]; restart(index: number): Promise<void> },
  restart: (index: number) => Promise<void> = (index) => cluster.restart(index),
): Promise<string> {
  const folder = await temporaryFolder();
  const server = createServer((request, reply) => {
    restart(cluster.peers.findIndex(({ name }) => `/${name}` === request.url)).then(
      () => reply.end(),
      () => reply.writeHead(500).end(),
    );
  });
  await once(server.listen(join(folder, 'socket')), 'listening');
  atThisEnd(() => server.close());
  await writeFile(join(folder, 'client.cjs'), CLIENT);
  await writeFile(
    join(folder, 'restart'),
    `#!/bin/sh\nexec '${process.execPath}' '${folder}/client.cjs' '${folder}/socket'\n`,
    {
      mode: 0o700,
    },
  );
  return join(folder, 'restart');
}

/** Changes the configuration of every server, for its next start. */
export async function editConfigs(cluster: ThrowawayCluster, edit: (text: string) => string): Promise<void> {
  for (const { folder } of cluster.peers) {
    const file = join(folder, PEER_FILES.config);
    await writeFile(file, edit(await readFile(file, 'utf8')));
  }
}

/** The findings of `ceremony verify` about the newest record's calls in the servers' audit logs that are failures. */
export async function compareWithAuditLogs(desk: OperationsDesk, { cluster }: LiveCluster): Promise<readonly string[]> {
  const logs = cluster.peers.flatMap(({ auditFile }) => (existsSync(auditFile) ? ['--audit', auditFile] : []));
  const { folder } = await lastRecord(desk.folder);
  const { stdout } = await desk.run('ceremony', 'verify', folder, ...logs, '--format', 'json');
  const findings = at(JSON.parse(stdout), 'findings') as readonly { readonly outcome: string; readonly text: string }[];
  if (!findings.some(({ text }) => text.includes('in the logs'))) throw new Error(`no call was compared: ${stdout}`);
  return findings.flatMap(({ outcome, text }) =>
    outcome === 'fail' && /\blog|without a ceremony record/.test(text) ? [text] : [],
  );
}

export const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ');
