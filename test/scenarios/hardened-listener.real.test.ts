// Servers: openbao, vault, vault-1.21
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { renderRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import {
  callPeer,
  initialisedCluster,
  type LiveCluster,
  reseal,
  temporaryFolder,
  unsealAll,
  waitForVoters,
} from '../support/cluster.ts';
import { eventsOf, faultsOf, notesOf } from '../support/completion.ts';
import { madeUpCustodians } from '../support/custodians.ts';
import { type Ended, quorate } from '../support/quorate.ts';
import { ceremonyToken } from '../support/quorum.ts';
import { prepareRotation, restarting, rosterOf, rotationScript } from '../support/rotation.ts';
import { leader } from '../support/rotation-faults.ts';
import { shareFiles } from '../support/sealed.ts';
import { FLAVOUR } from '../support/server.ts';

/** Every setting by which a listener demands more, or tells less, that needs no proxy in front of it (for those: test/edge). */
const HARDENING = `
  tls_min_version = "tls13"
  tls_require_and_verify_client_cert = true
  tls_client_ca_file = "../clients.pem"
  require_request_header = true
  max_request_size = 1048576
  max_request_duration = "30s"
  http_idle_timeout = "2s"
  custom_response_headers {
    "default" = { "Strict-Transport-Security" = ["max-age=31536000"], "X-Content-Type-Options" = ["nosniff"] }
  }
${
  FLAVOUR === 'vault'
    ? `redact_version = true
  redact_addresses = true
  redact_cluster_name = true
  disable_replication_status_endpoints = true
  max_json_depth = 20
  max_json_string_value_length = 65536
  max_json_object_entry_count = 200
  max_json_array_element_count = 200`
    : `disable_unauthed_rekey_endpoints = true
  disable_unauthed_generate_root_endpoints = true`
}`;

const HOLDERS = ['Alice', 'Bo', 'Cleo'];

let live: LiveCluster;
let folder = '';
let addresses: readonly string[];
let shares: readonly string[];

const run = (...args: readonly string[]): Promise<Ended> =>
  quorate(args, { cwd: folder, env: { VAULT_TOKEN: live.rootToken } });

async function expectDone(...args: readonly string[]): Promise<Ended> {
  const ended = await run(...args);
  expect(ended.status, `${args.join(' ')}: ${ended.stdout}${ended.stderr}`).toBe(0);
  return ended;
}

// The tests administer the cluster by its plain listeners. quorate knows the hardened ones only.
beforeAll(async () => {
  [live, folder] = await Promise.all([initialisedCluster({ voters: true }), temporaryFolder()]);
  const { cluster } = live;
  const {
    ca,
    peers: [client],
  } = await generateClusterCertificates(['client']);
  await writeFile(join(cluster.folder, 'clients.pem'), ca);
  await writeFile(join(folder, 'client.pem'), client?.certificate ?? '');
  await writeFile(join(folder, 'client.key'), client?.key.exposeText() ?? '', { mode: 0o600 });
  const ports = await reserveFreePorts(cluster.peers.length);
  addresses = ports.map((port) => `https://127.0.0.1:${port}`);
  for (const [index, peer] of cluster.peers.entries()) {
    const file = join(peer.folder, 'server.hcl');
    const own = `address = "127.0.0.1:${ports[index] ?? 0}"\n  tls_cert_file = "tls.crt"\n  tls_key_file = "tls.key"`;
    await writeFile(file, `${await readFile(file, 'utf8')}\nlistener "tcp" {\n  ${own}${HARDENING}\n}\n`);
  }
  await ceremonyToken(live);
  await writeFile(join(folder, 'roster.yaml'), renderRoster(await rosterOf(live, HOLDERS)));
  const test = {
    'peers': cluster.peers.map(({ name }, index) => ({ name, address: addresses[index] })),
    'ca': cluster.caFile,
    'client-certificate': 'client.pem',
    'client-key': 'client.key',
    'roster': 'roster.yaml',
    'auth': { method: 'token' },
  };
  const wallets = {
    treasury: {
      'threshold': 2,
      'accept-shared-root': true,
      'nodes': Object.fromEntries(
        ['north', 'south'].map((name) => [
          name,
          { 'cluster': 'test', 'mount': name, 'signing-key': `ed25519:${name[0]?.repeat(42) ?? ''}A=` },
        ]),
      ),
    },
  };
  await writeFile(join(folder, 'quorate.yaml'), renderYaml({ clusters: { test }, wallets }));
  shares = await shareFiles(folder, live.shares.slice(0, 2));
  await reseal(live);
});

it('unseals, and records that the version is hidden', async () => {
  const { stdout } = await expectDone('unseal', ...shares, '--format', 'json');
  const events = await eventsOf((JSON.parse(stdout) as { readonly record: string }).record);
  const versions = events.flatMap((one) => (one.event === 'peer' ? [one.version === 'not reported'] : []));
  expect(new Set(versions)).toEqual(new Set([FLAVOUR === 'vault']));
  await unsealAll(live);
  await waitForVoters(live);
});

it('shows the status, and does not take a standby that hides the active node for one without any', async () => {
  const { stdout } = await expectDone('status');
  expect(stdout).toMatch(new RegExp(`active .*${FLAVOUR}`));
  const standby = live.cluster.peers[((await leader(live)) + 1) % 3]?.name ?? '';
  expect((await expectDone('status', '--peer', standby)).stdout).not.toContain('There is no active node');
});

it('holds the ceremonies that keep the shares', async () => {
  await expectDone('drill', ...shares);
  await expectDone('rotate-keyring');
  const plan = [{ action: 'read', path: 'sys/policies/acl/default' }];
  await writeFile(
    join(folder, 'root.yaml'),
    renderYaml({ ceremony: 'root-token', title: 'Root', cluster: 'test', plan }),
  );
  await expectDone('ceremony', 'check', 'root.yaml', '--live');
  await expectDone('root-token', 'root.yaml', ...shares);
});

it('adopts the cluster', async () => {
  await expectDone('adopt', '--yes');
  await expectDone('adopt', '--check');
});

it('sets access and wallets up, runs a program with a secret, and exports for the separation proof', async () => {
  const roles = [{ name: 'job', method: 'approle', allow: { 'kv/data/job': ['read'] } }];
  const asked = { token: live.rootToken };
  const active = await leader(live);
  await callPeer(live.cluster, active, 'POST', 'sys/mounts/kv', {
    ...asked,
    body: { type: 'kv', options: { version: '2' } },
  });
  await writeFile(join(folder, 'job.yaml'), renderYaml({ name: 'job', network: ['127.0.0.1/32'], roles }));
  await expectDone('access', 'setup', 'job.yaml', '--yes');
  await expectDone('shares', 'setup', 'treasury', '--yes');
  await callPeer(live.cluster, active, 'POST', 'kv/data/job', { ...asked, body: { data: { word: 'hardened' } } });
  await expectDone('exec', '--kv', 'kv/job#word=WORD', '--', 'sh', '-c', 'test "$WORD" = hardened');
  await expectDone('secrets', 'due', 'kv', '--every', '90d');
  await expectDone('separation', 'export', '--cluster', 'test', '--unsigned');
  const { stdout } = await expectDone('separation', 'prove', 'test.separation.json', '--unsigned');
  // The root token of the tests reads every share, which is named.
  expect(stdout).toMatch(/root token/i);
});

it('rotates the root key', async () => {
  const crew = await madeUpCustodians('Dora', 'Eve');
  const identity = { clientCertificate: join(folder, 'client.pem'), clientKey: join(folder, 'client.key') };
  const peers = live.cluster.peers.map(({ name }, index) =>
    connectPeer({ name, address: addresses[index] ?? '', ca: live.cluster.caFile, ...identity }),
  );
  const roster = await rosterOf(live, HOLDERS);
  const script = rotationScript(crew, 2);
  const ceremony = await prepareRotation({ live, roster, crew, peers, script, onAct: restarting(live) });
  await ceremony.start();
  expect(await faultsOf(ceremony.folder)).toEqual([]);
  expect(await ceremony.roster()).toMatchObject({ generation: 2 });
  const unchecked = (await notesOf(ceremony.folder)).some((text) => text.includes('all peers run the same version'));
  expect(unchecked).toBe(FLAVOUR === 'vault');
});
