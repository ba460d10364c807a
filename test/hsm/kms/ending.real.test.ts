// Servers: openbao (the free edition of Vault has no HSM seals)
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { beforeAll, it } from 'vitest';
import { COOKIE, makeCertificate } from '../../../src/hsm/kms/handshake.ts';
import type { Installed } from '../../../src/hsm/kms/install.ts';
import { installed } from '../../support/kms.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait.ts';

let program: Installed;

beforeAll(async () => {
  program = await installed();
});

it('ends when the server dies while it starts', async () => {
  // Whoever launches it is gone at once, and with it the other end of standard output.
  const script = `
    const plugin = require('node:child_process').spawn(${JSON.stringify(program.path)}, { stdio: ['ignore', 'pipe', 'pipe'] });
    require('node:fs').writeSync(1, String(plugin.pid));
    process.kill(process.pid, 'SIGKILL');`;
  const env = {
    PATH: process.env['PATH'],
    [COOKIE.name]: COOKIE.value,
    PLUGIN_CLIENT_CERT: makeCertificate({ client: true }).certificate,
  };
  const server = spawn(process.execPath, ['-e', script], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const [pid] = (await once(server.stdout, 'data')) as [Buffer];
  await waitUntil('the plugin has ended', () => !isRunning(Number(pid)));
});
