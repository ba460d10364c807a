import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, it } from 'vitest';
import type { ThrowawayCluster } from '../../../../src/local-cluster/cluster.ts';
import type { Peer } from '../../../../src/vault/cluster/peer.ts';
import { type Crew, initScriptText, peersOf, prepareCeremony, type TestCeremony } from '../../../support/ceremony.ts';
import { callPeer, freshCluster, startAll, temporaryFolder } from '../../../support/cluster.ts';
import { eventsOf, expectComplete } from '../../../support/completion.ts';
import { madeUpCustodians } from '../../../support/custodians.ts';
import { codeOf } from '../../../support/errors.ts';
import { gnupgHome } from '../../../support/gnupg.ts';
import { at } from '../../../support/http.ts';
import { itOn } from '../../../support/only-on.ts';
import type { InitOrder } from '../../../support/programs/run-init.ts';
import { QuorumServers } from '../../../support/quorum-server.ts';

/* What it makes of everything else that servers answer: init.test.ts. */

const PROGRAM = join(import.meta.dirname, '..', '..', '..', 'support', 'programs', 'run-init.ts');

let crew: Crew;

beforeAll(async () => {
  crew = await madeUpCustodians('Alice', 'Bo', 'Erin');
});

async function prepare(peers: readonly Peer[], who = crew): Promise<TestCeremony> {
  return prepareCeremony({ folder: await temporaryFolder(), peers, crew: who, script: initScriptText(who) });
}

type Bad = Record<string, { readonly bytes: Uint8Array; readonly fingerprint: string }>;

async function badKeys(home: Awaited<ReturnType<typeof gnupgHome>>): Promise<Bad> {
  const keys: Bad = {};
  const add = async (kind: string, fingerprint: string): Promise<void> => {
    keys[kind] = { bytes: await home.exportKey(fingerprint), fingerprint };
  };
  const signOnly = await home.generate('Signer', 'ed25519', 'sign');
  await add('sign-only', signOnly);
  const small = await home.generate('Small', 'rsa1024', 'sign');
  await home.addSubkey(small, 'rsa1024', 'encr');
  await add('rsa-1024', small);
  const good = await home.generate('Good', 'ed25519', 'sign');
  await home.addSubkey(good, 'cv25519', 'encr');
  keys['wrong-fingerprint'] = { bytes: await home.exportKey(good), fingerprint: signOnly };
  keys['secret-key'] = { bytes: await home.gpg('--export-secret-keys', good), fingerprint: good };
  keys['no-key'] = { bytes: new TextEncoder().encode('this is not a key\n'), fingerprint: good };
  keys['two-keys'] = { bytes: await home.gpg('--export', good, signOnly), fingerprint: good };
  // Made and ended in the past, as the clock of its maker said.
  await home.gpg('--faked-system-time', '20200101T000000', '--quick-generate-key', 'Old', 'ed25519', 'sign', '1y');
  const old = fingerprintOf(await home.gpg('--with-colons', '--list-keys', 'Old'));
  await home.gpg('--faked-system-time', '20200101T000000', '--quick-add-key', old, 'cv25519', 'encr', '1y');
  await add('expired', old);
  const revoked = await home.generate('Revoked', 'ed25519', 'sign');
  await home.addSubkey(revoked, 'cv25519', 'encr');
  const certificate = join(home.path, 'openpgp-revocs.d', `${revoked}.rev`);
  const text = (await readFile(certificate, 'utf8')).replace(/^:-----BEGIN/m, '-----BEGIN');
  await writeFile(certificate, text);
  await home.gpg('--import', certificate);
  await add('revoked', revoked);
  return keys;
}

function fingerprintOf(listing: Buffer): string {
  const fingerprint = /^fpr:{9}([0-9A-F]{40}):/m.exec(listing.toString())?.[1];
  if (fingerprint === undefined) throw new Error('gpg made no key');
  return fingerprint;
}

it('a bad OpenPGP key is found before anything is sent', async () => {
  const servers = new QuorumServers({ initialised: false });
  const home = await gnupgHome();
  try {
    const folder = await temporaryFolder();
    for (const [kind, { bytes, fingerprint }] of Object.entries(await badKeys(home))) {
      const pgpFile = join(folder, kind);
      await writeFile(pgpFile, bytes);
      const [alice, ...rest] = crew;
      if (alice === undefined) throw new Error('nobody is there');
      const ceremony = await prepare(servers.peers, [{ ...alice, pgpFile, fingerprint }, ...rest]);
      expect(await codeOf(ceremony.start()), kind).toBe('preflight-failed');
      const checks = (await eventsOf(ceremony.folder ?? '')).filter((one) => one.event === 'check');
      expect(checks.filter(({ ok }) => !ok).map(({ code }) => code)).toEqual(['pgp-key']);
      // Nor does a resume get past the key.
      expect(await codeOf(ceremony.resume()), kind).toBe('preflight-failed');
      expect(servers.shares, kind).toEqual([]);
    }
  } finally {
    await home.remove();
  }
});

itOn('openbao')(
  'a broken audit device costs the keys of an init that the server refuses, and quorate says so',
  async () => {
    // A file where the device wants a folder: root cannot write there either.
    const extra = 'audit "file" "main" {\n  options {\n    file_path = "server.hcl/audit.log"\n  }\n}';
    const cluster = await freshCluster({ peers: 1, audit: false, extra });
    const ceremony = await prepare(peersOf(cluster));
    await expect(ceremony.start()).rejects.toMatchObject({
      code: 'init-reply-lost',
      message: expect.stringContaining('audit') as string,
      hint: expect.stringContaining('wipe') as string,
    });
    expect(at((await callPeer(cluster, 0, 'GET', 'sys/init')).body, 'initialized')).toBe(true);
    expect(await codeOf(ceremony.resume())).toBe('init-reply-lost');
  },
);

/** What the server said last: it alone knows why it broke an init off. */
const logOf = ({ peers }: ThrowawayCluster): string =>
  readFileSync(peers[0]?.logFile ?? '', 'utf8')
    .split('\n')
    .slice(-40)
    .join('\n');

it('an init that is killed is resumed on three peers that were all restarted meanwhile, after the roster was written', async () => {
  const cluster = await freshCluster();
  const folder = await temporaryFolder();
  const order: InitOrder = {
    ...{ folder, script: initScriptText(crew), crew },
    peers: cluster.peers.map(({ name, address }) => ({ name, address, ca: cluster.caFile })),
    killAfterReply: 'POST auth/approle/role/ceremony/secret-id',
  };
  const ended: unknown = await promisify(execFile)(process.execPath, [PROGRAM, JSON.stringify(order)]).catch(
    (error: unknown) => error,
  );
  expect(ended, `${String(at(ended, 'stderr'))}\n${logOf(cluster)}`).toMatchObject({ signal: 'SIGKILL' });
  await cluster.stop();
  await startAll(cluster);
  // Beside it is the lock of the session that was killed.
  const [name = ''] = (await readdir(join(folder, 'records'))).filter((one) => !one.startsWith('.'));
  const record = join(folder, 'records', name);
  const ceremony = await prepareCeremony({ folder, peers: peersOf(cluster), crew, script: '' });
  await ceremony.resume(record);
  const events = await expectComplete(cluster, crew, record);
  expect(events.filter(({ event }) => event === 'roster')).toHaveLength(1);
});
