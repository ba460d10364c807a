import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseCeremonyStatusMessage } from '../../src/ceremony-protocol/messages/ceremony-status-message.ts';
import { parseCustodianReceipt } from '../../src/ceremony-protocol/messages/custodian-receipt.ts';
import {
  deriveVerificationWords,
  hashCeremonyInvitation,
  parseCeremonyInvitation,
} from '../../src/ceremony-protocol/messages/invitation.ts';
import { readHandover } from '../../src/wallet/library/node.ts';
import { at } from '../support/http.ts';
import { type Ended, quorateHere } from '../support/quorate.ts';
import { copyReleased, EXPECTED_IN_CLUSTER, listReleased, RELEASED } from '../support/released.ts';
import { succeed } from '../support/wallet-fixture.ts';
import { shareOf } from '../support/wallet.ts';

/** The files of d52d2e56 that open without a server or another program. */

const CLUSTER = 'd52d2e56/cluster';
const UNLOCK = ['--passphrase-file', 'passphrase'];
const { shares, words } = EXPECTED_IN_CLUSTER;

const read = (...path: readonly string[]): string => readFileSync(join(RELEASED, ...path), 'utf8');

function runAs(custodian: string, cwd: string, ...args: readonly string[]): Promise<Ended> {
  const env = { QUORATE_CUSTODIAN_HOME: join(cwd, 'custodians', custodian) };
  return succeed(quorateHere(['custodian', ...args], { cwd, env }));
}

async function decryptShare(custodian: string, folder: string, ...args: readonly string[]): Promise<string> {
  await runAs(custodian, folder, 'decrypt', '--output', 'share', ...UNLOCK, ...args);
  const share = await readFile(join(folder, 'share'), 'utf8');
  await rm(join(folder, 'share'));
  return share.trim();
}

describe("a custodian's folder of d52d2e56", () => {
  it.each(['Alice', 'Bo', 'Cleo'])('lists the live and the old share of %s, also without a roster', async (name) => {
    const folder = await copyReleased(CLUSTER);
    const share = { cluster: 'prod-eu', holder: `${name} Example` };
    const expected = {
      shares: [
        { ...share, generation: 2, state: 'live' },
        { ...share, generation: 1, state: 'old' },
      ],
      damaged: [],
    };
    const list = async (): Promise<unknown> =>
      JSON.parse((await runAs(name.toLowerCase(), folder, 'shares', '--format', 'json')).stdout);
    expect(await list()).toMatchObject(expected);
    await Promise.all(['quorate.yaml', 'roster.yaml'].map((file) => rm(join(folder, file))));
    expect(await list()).toMatchObject(expected);
  });

  it('decrypts both shares with its passphrase', async () => {
    const folder = await copyReleased(CLUSTER);
    expect(await decryptShare('alice', folder)).toBe(shares.alice[2]);
    expect(await decryptShare('alice', folder, '--generation', '1')).toBe(shares.alice[1]);
  });

  it('gets a lost share back from its paper copy, which matches the roster', async () => {
    const folder = await copyReleased(CLUSTER);
    await rm(join(folder, 'custodians/cleo/shares'), { recursive: true });
    await runAs('cleo', folder, 'add-share', 'cleo.paper.txt');
    expect(await decryptShare('cleo', folder)).toBe(shares.cleo[2]);
  });
});

describe('the messages of the remote ceremonies of d52d2e56', () => {
  const readInvitations = () =>
    listReleased(CLUSTER, 'handover/*.invitation').map((path) => parseCeremonyInvitation(read(CLUSTER, path)));

  it('include invitations with a valid session signature, the same words and the recorded script', () => {
    const invitations = readInvitations();
    expect(invitations).toHaveLength(8);
    for (const invitation of invitations) {
      const { ceremony, script } = invitation;
      const shown = words[ceremony.includes('-init-') ? 'init.yaml' : 'rotate.yaml'];
      expect(deriveVerificationWords(invitation).join(' ')).toBe(shown);
      expect(script).toBe(read(CLUSTER, 'ceremonies', ceremony, 'script.yaml'));
    }
  });

  it('include receipts that answer these invitations, and that the records contain', () => {
    const hashes = readInvitations().map((invitation) => hashCeremonyInvitation(invitation));
    const recorded = listReleased(CLUSTER, 'ceremonies/*/receipts/*.json').map((path) =>
      [path, `${path}.sig`].map((file) => read(CLUSTER, file)),
    );
    const receipts = listReleased(CLUSTER, 'custodians/*/ceremonies/*/*.receipt').map((path) =>
      parseCustodianReceipt(read(CLUSTER, path)),
    );
    for (const { body } of receipts) expect(hashes).toContain(body.invitation);
    const texts = receipts.map(({ bytes, signature }) =>
      [bytes, signature].map((part) => Buffer.from(part).toString()),
    );
    expect(texts.toSorted()).toEqual(recorded.toSorted());
  });

  it.each(listReleased(CLUSTER, 'handover/*.status'))('include %s, signed and with the new roster', (path) => {
    const status = parseCeremonyStatusMessage(read(CLUSTER, path));
    expect(status?.state).toBe('complete');
    expect(status?.roster).toEqual(parse(read(CLUSTER, 'ceremonies', status?.ceremony ?? '', 'roster.yaml')));
  });
});

describe('a snapshot of d52d2e56', () => {
  it.each([1, 2])('matches its manifest, which names share generation %i', async (generation) => {
    const snapshot = listReleased(CLUSTER, 'snapshots/*.snap')[generation - 1] ?? '';
    const manifest: unknown = parse(read(CLUSTER, `${snapshot}.manifest.yaml`));
    // Without quorate.yaml, only the manifest has a roster.
    const cwd = await copyReleased(`${CLUSTER}/snapshots`);
    const args = ['snapshot', 'verify', snapshot.replace('snapshots/', ''), '--format', 'json'];
    const fields = ['cluster', 'cluster-id', 'digest', 'size', 'taken', 'raft-index', 'server', 'version', 'threshold'];
    expect(JSON.parse((await succeed(quorateHere(args, { cwd }))).stdout)).toMatchObject({
      ...Object.fromEntries(fields.map((key) => [key, at(manifest, key)])),
      generation,
      checked: ['checksums', 'manifest'],
    });
  });
});

describe('the share document of a node boot of d52d2e56', () => {
  it('gives quorate/node the share, its public data and the TLS key', () => {
    const file = join(RELEASED, 'd52d2e56/wallet/handover.json');
    const treasury = at(parse(read('d52d2e56/wallet/quorate.yaml')), 'wallets', 'treasury');
    const { wallet, node, current, tls } = readHandover(file);
    expect([wallet, node, Buffer.from(current.share).toString()]).toEqual(['treasury', 'north', shareOf('north', 1)]);
    expect(current).toMatchObject({
      epoch: 3,
      scheme: 'opaque',
      threshold: 2,
      index: 0n,
      indexes: { north: 0n, south: 1n },
      commitment: [at(treasury, 'public-key')],
    });
    const challenge = at(JSON.parse(readFileSync(file, 'utf8')), 'shares', 0, 'challenge');
    expect(Buffer.from(current.challenge).toString('hex')).toBe(challenge);
    expect(new X509Certificate(tls?.node ?? '').checkPrivateKey(createPrivateKey(tls?.node ?? ''))).toBe(true);
    const peerRoot = new X509Certificate(tls?.peers ?? '').raw.toString('base64');
    expect(peerRoot).toBe(at(treasury, 'nodes', 'south', 'tls-root'));
  });
});
