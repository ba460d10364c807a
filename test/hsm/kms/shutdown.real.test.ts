// Servers: openbao (the free edition of Vault has no HSM seals)
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { beforeAll, it } from 'vitest';
import { PLUGIN_MAGIC_COOKIE, generatePluginCertificate } from '../../../src/hsm/kms/handshake.ts';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import { installed } from '../../support/kms.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait.ts';

let program: InstalledPlugin;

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
    [PLUGIN_MAGIC_COOKIE.name]: PLUGIN_MAGIC_COOKIE.value,
    PLUGIN_CLIENT_CERT: generatePluginCertificate({ client: true }).certificate,
  };
  const server = spawn(process.execPath, ['-e', script], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  const [pid] = (await once(server.stdout, 'data')) as [Buffer];
  await waitUntil('the plugin has ended', () => !isRunning(Number(pid)));
});
