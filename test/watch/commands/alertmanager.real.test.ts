// Servers: none
import { type ChildProcess, spawn } from 'node:child_process';
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { reserveFreePorts } from '../../../src/local-cluster/ports.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { startQuorate } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

const PROGRAM = '/usr/bin/prometheus-alertmanager';
const children: ChildProcess[] = [];

afterAll(() => {
  for (const child of children) child.kill('SIGKILL');
});

function alertsAt(port: number): Promise<unknown[]> {
  return new Promise((resolve) => {
    const sent = request({ port, host: '127.0.0.1', path: '/api/v2/alerts' }, (reply) => {
      let text = '';
      reply.on('data', (chunk: Buffer) => (text += chunk.toString()));
      reply.on('end', () => {
        resolve(JSON.parse(text) as unknown[]);
      });
    });
    // It does not listen yet.
    sent.on('error', () => {
      resolve([]);
    });
    sent.end();
  });
}

describe('quorate watch and an Alertmanager', () => {
  it('tells it of what goes on, however late it comes, and of what is over', async () => {
    if (!existsSync(PROGRAM)) throw new Error(`there is no ${PROGRAM}: sh bin/setup --extended installs it`);
    const folder = await temporaryFolder();
    const [port = 0] = await reserveFreePorts(1);
    const log = join(folder, 'audit.log');
    writeFileSync(log, '');
    writeFileSync(
      join(folder, 'quorate.yaml'),
      `clusters: { none: { peers: [{ name: a, address: "unix:///nowhere" }] } }
watch:
  logs: [audit.log]
  manual: https://wiki.example/watch
  alertmanager: { address: "http://127.0.0.1:${port}" }
`,
    );
    const watch = startQuorate(['watch', '--state', 'state.json'], { cwd: folder });
    let said = '';
    watch.child.stderr?.on('data', (chunk: Buffer) => {
      said += chunk.toString();
    });
    await waitUntil('it has begun', () => existsSync(join(folder, 'state.json')));
    const request = { id: '1', operation: 'read', path: 'kv/a', remote_address: '10.0.0.1' };
    const auth = { display_name: 'root', policies: ['root'], accessor: 'a' };
    appendFileSync(log, `${JSON.stringify({ time: new Date().toISOString(), type: 'response', auth, request })}\n`);
    await waitUntil('it says that nobody is there', () => said.includes('cannot send alerts to'));
    writeFileSync(join(folder, 'am.yml'), 'route: { receiver: none }\nreceivers: [{ name: none }]\n');
    const args = ['--config.file=am.yml', '--storage.path=data', '--cluster.listen-address='];
    children.push(
      spawn(PROGRAM, [...args, `--web.listen-address=127.0.0.1:${port}`], { cwd: folder, stdio: 'ignore' }),
    );
    const found = await waitUntil('it has the alert', async () => {
      const alerts = await alertsAt(port);
      return alerts.find((one) => at(one, 'labels', 'alertname') === 'root-token');
    });
    expect(found).toMatchObject({
      labels: { alertname: 'root-token', severity: 'critical', job: 'quorate-watch' },
      annotations: { who: 'root', from: '10.0.0.1', runbook_url: 'https://wiki.example/watch#root-token' },
      status: { state: 'active' },
    });
    await waitUntil('it says that somebody is there', () => said.includes('accepting alerts again'));
    watch.child.kill('SIGTERM');
    expect((await watch.ended).status).toBe(0);
  });
});
