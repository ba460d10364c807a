import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { verifyAgainstAuditLogs } from '../../../src/record/audit/verify.ts';
import { readRecord } from '../../../src/record/read.ts';
import { buildCustodianTokenRoleAndPolicyRequests } from '../../../src/ceremony-protocol/tickets/custodian-token-role.ts';
import { openAuditLog } from '../../../src/vault/audit/read.ts';
import { initScriptText, peersOf, prepareCeremony } from '../../support/ceremony.ts';
import { freshCluster, temporaryFolder } from '../../support/cluster.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { lastRecord, layDesk } from '../../support/desk.ts';
import { errorCode, quorate } from '../../support/quorate.ts';
import { asks, typeQuorate } from '../../support/typing.ts';
import { CEREMONY_LOCK_LOCATION } from '../../../src/ceremony-protocol/cluster/ceremony-lock-location.ts';

/** @returns a folder whose quorate.yaml describes an empty cluster. */
async function prepareFolder(): Promise<string> {
  const [{ peers, caFile }, cwd] = await Promise.all([freshCluster({ peers: 1 }), temporaryFolder()]);
  const test = { peers: peers.map(({ name, address }) => ({ name, address })), ca: caFile };
  await layDesk(cwd, { test }, { 'shortest-key-validity-days': 0 });
  return cwd;
}

const lastScript = async (cwd: string): Promise<string> =>
  readFile(join((await lastRecord(cwd)).folder, 'script.yaml'), 'utf8');

it('writes the ticket role, gives the ceremony login its policy, and ties the writes to the audit log', async () => {
  const [cluster, folder] = await Promise.all([freshCluster({ peers: 1 }), temporaryFolder()]);
  const crew = await madeUpCustodians('Alice', 'Bo', 'Erin');
  const script = initScriptText(crew, { 'remote-custodians': true });
  const outcome = await (await prepareCeremony({ folder, peers: peersOf(cluster), crew, script })).start();

  const { lines } = await readRecord(join(outcome.folder, 'record.jsonl'));
  expect(lines.find(({ event }) => event === 'login')).toMatchObject({
    policies: ['ceremony', 'ceremony-remote', 'default'],
  });
  const logs = cluster.peers.map(({ auditFile }) => openAuditLog(auditFile));
  const { audit } = await verifyAgainstAuditLogs({ lines, logs, others: () => Promise.resolve([]) });
  const found = audit.calls.filter(({ state }) => state === 'found').map(({ request }) => request);
  expect(found).toEqual(
    expect.arrayContaining(
      buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount).map(({ path }) => `POST ${path}`),
    ),
  );
  expect(audit.others).toEqual([]);
});

it('shows the role in ceremony check, and warns of a remote init whose script does not decide', async () => {
  const [cwd, crew] = await Promise.all([prepareFolder(), madeUpCustodians('Alice', 'Bo', 'Erin')]);
  const check = async (answer: boolean | undefined): Promise<string> => {
    await writeFile(join(cwd, 'init.yaml'), initScriptText(crew, { 'remote-custodians': answer }));
    return (await quorate(['ceremony', 'check', 'init.yaml', '--live', '--remote', '--format', 'json'], { cwd }))
      .stdout;
  };
  expect(await check(true)).toContain(
    "the custodians' token role and policy quorate-custodian, the policy ceremony-remote",
  );
  expect(await check(false)).not.toMatch(/ticket|custodians' token role/);
  expect(await check(undefined)).toContain('cannot issue tickets');

  // The script names no SSH keys, so no custodian could sign for a share.
  const remote = await quorate(['init', 'init.yaml', '--remote', 'handover'], { cwd });
  expect([errorCode(remote), remote.stderr]).toEqual(['preflight-failed', expect.stringContaining('ssh-keys')]);
  expect(errorCode(await quorate(['init', 'init.yaml', '--remote-custodians', 'yes'], { cwd }))).toBe('usage');
});

it.each([
  [[], false],
  [['--remote-custodians', 'yes'], true],
])('takes the answer from the options %j without a terminal', async (option, isSet) => {
  const cwd = await prepareFolder();
  const flags = '--insecure-plain-shares --threshold 2 --custodian A --custodian B --accept audit --reason test';
  await quorate(['init', ...flags.split(' '), ...option], { cwd });
  expect((await lastScript(cwd)).includes('remote-custodians: true')).toBe(isSet);
});

it('asks at a terminal, and keeps the answer in the script', async () => {
  const [cwd, crew] = await Promise.all([prepareFolder(), madeUpCustodians('Alice', 'Bo', 'Erin')]);
  const people = crew.flatMap(({ name, pgpFile }) => [
    name === 'Erin' ? '--administrator' : '--custodian',
    `${name}=${pgpFile}`,
  ]);
  const terminal = typeQuorate(['init', '--threshold', '2', ...people, '--accept', 'audit', '--reason', 'test'], {
    cwd,
  });
  await terminal.waitFor(asks('Will custodians take part'));
  terminal.enter('y');
  await terminal.waitFor(asks('Alice'));
  terminal.kill();
  await terminal.exit;
  expect(await lastScript(cwd)).toContain('remote-custodians: true');
});
