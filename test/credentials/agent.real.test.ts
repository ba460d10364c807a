import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { at } from '../support/http.ts';
import { errorCode, startQuorate } from '../support/quorate.ts';
import { RUN_MARK } from '../support/run-mark.ts';
import { serverBinary } from '../support/server.ts';
import { waitUntil } from '../support/wait.ts';
import { type CredentialServers, startCredentialServers } from './servers.ts';

let servers: CredentialServers;
beforeAll(async () => {
  servers = await startCredentialServers(1);
  await servers.admin('POST', 'secret/data/app', { data: { password: 'first-value' } });
});

describe.each([
  ['agent', 'true'],
  ['agent', '"force"'],
  ['proxy', 'true'],
  ['proxy', '"force"'],
])('through a caching %s with use_auto_auth_token = %s', (command, mode) => {
  let agent: ChildProcess;
  let [address, sink] = ['', ''];
  const isForced = mode !== 'true';

  beforeAll(async () => {
    const [folder, [port = 0]] = await Promise.all([temporaryFolder(), reserveFreePorts(1)]);
    [address, sink] = [`http://127.0.0.1:${port}`, join(folder, 'sink')];
    await writeFile(join(folder, 'role-id'), /role-id=([^,]+)/.exec(servers.logins.long)?.[1] ?? '');
    const method = {
      role_id_file_path: 'role-id',
      secret_id_file_path: join(servers.broker.folder, 'long'),
      remove_secret_id_file_after_reading: false,
    };
    const config = `vault { address = "${servers.env['BAO_ADDR']}", ca_cert = "${servers.env['BAO_CACERT']}" }
      auto_auth {
        method "approle" { config = { ${Object.entries(method)
          .map(([name, value]) => `${name} = ${JSON.stringify(value)}`)
          .join(', ')} } }
        sink "file" { config = { path = "sink" } }
      }
      listener "tcp" { address = "127.0.0.1:${port}", tls_disable = true }
      cache {}
      api_proxy { use_auto_auth_token = ${mode} }`;
    await writeFile(join(folder, 'agent.hcl'), config);
    agent = spawn(await serverBinary(), [command, '-config=agent.hcl'], {
      cwd: folder,
      env: { ...RUN_MARK, HOME: folder },
      stdio: 'ignore',
    });
    await waitUntil('the agent adds its token', async () => {
      const reply = await fetch(`${address}/v1/auth/token/lookup-self`).catch(() => undefined);
      return existsSync(sink) && reply?.status === 200;
    });
  });
  afterAll(() => {
    agent.kill('SIGKILL');
  });

  const run = (words: readonly string[], script = 'true') =>
    startQuorate([...words, '--', 'sh', '-c', script], {
      cwd: servers.broker.folder,
      env: { ...servers.env, BAO_AGENT_ADDR: address },
    }).ended;
  const isAgentTokenValid = async (): Promise<boolean> =>
    (await servers.request('GET', 'auth/token/lookup-self', undefined, readFileSync(sink, 'utf8'))).status === 200;

  it('works without a token, and with the sink file', async () => {
    expect(statSync(sink).mode & 0o777).toBe(0o640);
    for (const login of [[], ['--login', `token-file,file=${sink}`]]) {
      const ended = await run(['exec', '--kv', 'secret/app', ...login], 'echo "$PASSWORD"');
      expect(ended).toEqual({ status: 0, stdout: 'first-value\n', stderr: '' });
    }
  });

  it("gives concurrent jobs their own users, and leaves another client's lease alone", async () => {
    const other: unknown = await (await fetch(`${address}/v1/database/creds/read`)).json();
    const jobs = await Promise.all([1, 2].map(() => run(['db', 'exec', 'read', '--prove'], 'echo "$PGUSER"; sleep 2')));
    expect(jobs.map(({ status, stderr }) => [status, stderr])).toEqual([
      [0, ''],
      [0, ''],
    ]);
    expect(jobs[0]?.stdout).not.toBe(jobs[1]?.stdout);
    expect([await isAgentTokenValid(), await servers.broker.left()]).toEqual([true, 1]);
    await servers.admin('POST', 'sys/leases/revoke', { lease_id: at(other, 'lease_id'), sync: true });
  });

  it.each([
    [['--db', 'read', '--login', 'LOGIN'], undefined],
    [['--transit', 'payments'], 'usage'],
    [['--db', 'read', '--idempotency-key', 'job'], 'usage'],
  ])("keeps the agent's token with %j", async (words, forcedError) => {
    const ended = await run(['exec', ...words.map((word) => (word === 'LOGIN' ? servers.logins.long : word))]);
    expect(errorCode(ended), ended.stderr).toBe(isForced ? forcedError : undefined);
    expect([await isAgentTokenValid(), await servers.broker.left()]).toEqual([true, 0]);
  });
});
