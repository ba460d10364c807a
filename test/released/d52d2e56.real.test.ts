// Servers: openbao (the snapshots are of an OpenBao cluster)
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { parseCeremonyInvitation } from '../../src/ceremony-protocol/messages/invitation.ts';
import { parseUnwrappedCustodianToken } from '../../src/ceremony-protocol/tickets/unwrap-custodian-token.ts';
import { Secret } from '../../src/core/secret.ts';
import { ROOT } from '../structure/source-tree.ts';
import { atThisEnd } from '../support/at-end.ts';
import { eventsOf } from '../support/completion.ts';
import { gnupgHome } from '../support/gnupg.ts';
import { at } from '../support/http.ts';
import { quorateHere } from '../support/quorate.ts';
import { copyReleased, EXPECTED_IN_CLUSTER, listReleased, RELEASED } from '../support/released.ts';
import { serverVariable } from '../support/server.ts';
import { succeed } from '../support/wallet-fixture.ts';

/** The records, custodian keys and snapshots of d52d2e56. Each test works on a copy. */

const CLUSTER = 'd52d2e56/cluster';
const SIGNERS = ['--allowed-signers', 'signers', '--format', 'json'];
const { shares } = EXPECTED_IN_CLUSTER;

async function run(cwd: string, args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
  return (await succeed(quorateHere(args, { cwd, env }))).stdout;
}

/** The variables of a custodian's machine. The identity path that Bo's key has saved no longer exists. */
const describeMachine = (folder: string, custodian: string): Record<string, string> => ({
  QUORATE_CUSTODIAN_HOME: join(folder, 'custodians', custodian),
  QUORATE_AGE_IDENTITY: join(folder, 'age-identity.txt'),
});

describe('the records of d52d2e56', () => {
  const records = [CLUSTER, 'd52d2e56/wallet'].flatMap((folder) =>
    listReleased(folder, 'ceremonies/*').map((record) => [basename(record), folder] as const),
  );

  it('are listed as finished', async () => {
    const listed: unknown = JSON.parse(
      await run(await copyReleased(CLUSTER), ['ceremony', 'records', '--format', 'json']),
    );
    const kinds = ['restore-snapshot', 'restore-snapshot', 'verify-snapshot', 'restart', 'rotate-root-key', 'init'];
    expect(listed).toMatchObject(kinds.map((kind) => ({ kind, state: 'finished' })));
  });

  it.each(records)('%s verifies with all its signatures, and is reported', async (id, name) => {
    const [folder, record] = [await copyReleased(name), `ceremonies/${id}`];
    const verified: unknown = JSON.parse(await run(folder, ['ceremony', 'verify', record, ...SIGNERS]));
    const lines = (await readFile(join(folder, record, 'record.jsonl'), 'utf8')).trim().split('\n');
    const signers = listReleased(name, `${record}/signatures/*.sig`).map(() => ({ signature: 'signed' }));
    expect(verified).toMatchObject({ ok: true, ceremony: { id }, events: lines.length, signers });
    expect(await run(folder, ['ceremony', 'report', record])).toContain(String(at(verified, 'head')).slice(-64, -56));
  });
});

describe('the custodian keys of d52d2e56', () => {
  const verifyRoster = async (folder: string): Promise<unknown> => {
    const [first = ''] = listReleased(CLUSTER, 'ceremonies/*-init-*/roster.yaml');
    return JSON.parse(await run(folder, ['custodian', 'verify', 'roster.yaml', '--before', first, ...SIGNERS]));
  };
  const trusted = { generation: 2, trusted: true, signed: ['Alice Example', 'Bo Example'], void: [] };

  it('have signed the roster', async () => {
    expect(await verifyRoster(await copyReleased(CLUSTER))).toMatchObject(trusted);
  });

  it('sign the roster again, unlocked by a passphrase and by age', async () => {
    const folder = await copyReleased(CLUSTER);
    await rm(join(folder, 'roster.signatures'), { recursive: true });
    const sign = ['custodian', 'sign', 'roster.yaml'];
    await run(folder, [...sign, '--passphrase-file', 'passphrase'], describeMachine(folder, 'alice'));
    await run(folder, sign, describeMachine(folder, 'bo'));
    expect(await verifyRoster(folder)).toMatchObject(trusted);
  });

  it.each([1, 2] as const)('decrypt the share of generation %i, unlocked by age', async (generation) => {
    const folder = await copyReleased(CLUSTER);
    const args = ['custodian', 'decrypt', '--generation', String(generation), '--output', 'share'];
    await run(folder, args, describeMachine(folder, 'bo'));
    expect((await readFile(join(folder, 'share'), 'utf8')).trim()).toBe(shares.bo[generation]);
  });

  it('decrypt the ticket in an invitation', async () => {
    const folder = await copyReleased(CLUSTER);
    const [file = ''] = listReleased(CLUSTER, 'handover/*-collect-*.invitation');
    const { ceremony, tickets } = parseCeremonyInvitation(await readFile(join(folder, file), 'utf8'));
    const ticket = tickets?.find(({ holder }) => holder === 'Alice Example');
    await writeFile(join(folder, 'ticket.asc'), ticket?.ciphertext ?? '');
    const home = await gnupgHome();
    atThisEnd(() => home.remove());
    await home.gpg('--import', join(folder, 'custodians/alice/identity/secret.asc'));
    const passphrase = (await readFile(join(folder, 'passphrase'), 'utf8')).trim();
    const plaintext = await home.gpg('--passphrase', passphrase, '--decrypt', join(folder, 'ticket.asc'));
    const token = parseUnwrappedCustodianToken(Secret.fromText(plaintext.toString()), ceremony, 'Alice Example');
    expect(token.exposeText()).toMatch(/^s\.\w{24}$/);
  });
});

describe('a snapshot of d52d2e56', () => {
  it('is decrypted completely with the shares of an earlier generation', async () => {
    const folder = await copyReleased(CLUSTER);
    const [snapshot = ''] = listReleased(CLUSTER, 'snapshots/*.snap');
    const holders = ['bo', 'cleo'] as const;
    for (const name of holders) await writeFile(join(folder, name), shares[name][1], { mode: 0o600 });
    const options = [...holders.flatMap((name) => ['--share-file', name]), '--format', 'json'];
    const env = { ...(await serverVariable()), TMPDIR: folder };
    const result: unknown = JSON.parse(await run(folder, ['snapshot', 'verify', snapshot, '--open', ...options], env));
    expect(result).toMatchObject({ result: 'complete', signers: ['Bo Example', 'Cleo Example'] });
    const checks = (await eventsOf(String(at(result, 'folder')))).filter(({ event }) => event === 'check');
    // The release counted the same entries in its record of verify-snapshot.
    expect(checks.find((check) => at(check, 'code') === 'snapshot-readable')).toMatchObject({
      facts: { decrypted: 40, failed: 0 },
    });
  });
});

describe('a program that imports quorate/node', () => {
  it('reads the share document of d52d2e56 with the built module', async () => {
    const program = `import { readHandover } from 'quorate/node';
      process.stdout.write(readHandover(process.argv[1]).current.share);`;
    const args = ['--input-type=module', '--eval', program, join(RELEASED, 'd52d2e56/wallet/handover.json')];
    expect((await promisify(execFile)(process.execPath, args, { cwd: ROOT })).stdout).toBe('north 1\r\n');
  });
});
