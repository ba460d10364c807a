import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import { renderReplaceCeremonyLoginScript } from '../../src/recovery-kit/replace-login-script.ts';
import { callPeer, sharedCluster, temporaryFolder } from '../support/cluster.ts';
import { faultsOf } from '../support/completion.ts';
import { lastRecord, layDesk, rosterOf } from '../support/desk.ts';
import { markedServer } from '../support/marked-server.ts';
import { type Ended, errorCode, quorate, quorateHere } from '../support/quorate.ts';
import { shareFiles } from '../support/sealed.ts';
import { FLAVOUR } from '../support/server.ts';
import { asRoot, createCeremonyLogin, issueSecretId, logIn, ROLE } from './ceremony-login.ts';

const getLive = sharedCluster({ peers: 1 });
let folder: string;
let file: string;

beforeAll(async () => {
  const live = getLive();
  folder = await temporaryFolder();
  file = join(folder, 'login.secret-id');
  const auth = await createCeremonyLogin(live, file);
  const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
  const roster = rosterOf(live.shares, { cluster: 'prod', threshold: 2 });
  await layDesk(folder, { prod: { peers, ca: live.cluster.caFile, roster, auth } });
});

async function writeScript(secretIdFile?: string): Promise<void> {
  const script = renderReplaceCeremonyLoginScript(await loadConfig(join(folder, 'quorate.yaml')), 'prod', secretIdFile);
  await writeFile(join(folder, 'replace.yaml'), script ?? '');
}

async function replace(secretIdFile?: string): Promise<Ended> {
  await writeScript(secretIdFile);
  const shares = await shareFiles(folder, getLive().shares.slice(0, 2));
  return quorateHere(['root-token', 'replace.yaml', ...shares], { cwd: folder, env: { HOME: folder } });
}

const isValid = async (token = ''): Promise<boolean> =>
  (await callPeer(getLive().cluster, 0, 'GET', 'auth/token/lookup-self', { token })).status === 200;

it("destroys the role's SecretIDs and tokens, and no other role's", async () => {
  const live = getLive();
  const old = [await readFile(file, 'utf8'), await issueSecretId(live)];
  await asRoot(live, 'POST', 'auth/approle/role/app', { token_policies: ['default'] });
  await asRoot(live, 'POST', 'auth/approle/role/app/role-id', { role_id: 'app' });
  const appSecretId = await issueSecretId(live, 'auth/approle/role/app');
  const [stolenToken, appToken] = [await logIn(live, old[0] ?? ''), await logIn(live, appSecretId, 'app')];

  const ended = await replace();
  expect(ended.status, ended.stderr).toBe(0);
  const fresh = await readFile(file, 'utf8');
  expect((await stat(file)).mode & 0o777).toBe(0o600);
  for (const one of old) expect(await logIn(live, one)).toBeUndefined();
  expect(await logIn(live, fresh)).toBeDefined();
  expect([await isValid(stolenToken), await isValid(appToken)]).toEqual([false, true]);
  expect(await logIn(live, appSecretId, 'app')).toBeDefined();

  const record = await lastRecord(folder);
  expect(await faultsOf(record.folder)).toEqual([]);
  expect(record.lines.filter((one) => one.event === 'check' && one.code === 'ceremony-login-replaced')).toMatchObject([
    { ok: true, facts: { role: ROLE, destroyed: 2 } },
  ]);
  expect(`${record.text}${ended.stdout}${ended.stderr}`).not.toContain(fresh);
  expect(ended.stderr).not.toContain('may stay valid');
  const audit = ['--audit', live.cluster.peers[0]?.auditFile ?? ''];
  const { stdout } = await quorateHere(['ceremony', 'verify', record.folder, ...audit], { cwd: folder });
  expect(stdout).toMatch(/ok +audit log +all \d+ requests are in the logs/);
  expect(stdout.replaceAll(/\s+/g, ' ')).toContain("the root token made only the plan's requests");
});

it('keeps the old SecretID if the new one would be used up by its test', async () => {
  const live = getLive();
  const old = await readFile(file, 'utf8');
  await asRoot(live, 'POST', ROLE, { secret_id_num_uses: 1 });
  const ended = await replace();
  await asRoot(live, 'POST', ROLE, { secret_id_num_uses: 0 });
  expect(ended.stderr).toContain('works only once');
  expect(await readFile(file, 'utf8')).toBe(old);
  expect(await logIn(live, old)).toBeDefined();
  expect((await lastRecord(folder)).text).not.toContain('ceremony-login-replaced');
});

it('overwrites no other kind of file', async () => {
  const config = await readFile(join(folder, 'quorate.yaml'), 'utf8');
  expect(errorCode(await replace('quorate.yaml'))).toBe('file-exists');
  expect(await readFile(join(folder, 'quorate.yaml'), 'utf8')).toBe(config);
});

it('is rehearsed without touching the real SecretID file', async () => {
  const secretId = await readFile(file, 'utf8');
  await writeScript();
  const args = ['rehearse', 'replace.yaml', '--server', FLAVOUR, '--directory', 'rehearsal'];
  const ended = await quorate(args, { cwd: folder, env: await markedServer(folder) });
  expect(ended.status, ended.stderr).toBe(0);
  expect(await readFile(file, 'utf8')).toBe(secretId);
});
