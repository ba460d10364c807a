// Servers: openbao (the free edition of Vault has no HSM seals)
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../support/cluster.ts';
import { baoBinary } from '../support/server.ts';
import { processesNaming } from '../support/processes.ts';
import { waitUntil } from '../support/wait.ts';
import { errorCode, quorate } from '../support/quorate.ts';
import { endsOfLogs } from '../support/server-logs.ts';

it('rehearses a seal of 2 of 3 HSMs that break and are replaced, and leaves nothing running', async () => {
  const folder = await temporaryFolder();
  const directory = join(folder, 'rehearsal');
  const ended = await quorate(['rehearse', '--seal', '2-of-3', '--directory', directory, '--format', 'json'], {
    cwd: folder,
    env: { QUORATE_BAO: await baoBinary() },
  });
  expect(ended.status, `${ended.stderr}\n${await endsOfLogs(directory)}`).toBe(0);
  const rehearsal = JSON.parse(ended.stdout) as Record<string, unknown>;
  expect(rehearsal).toMatchObject({ verified: true, shares: 5, threshold: 3 });
  expect(rehearsal).not.toHaveProperty('unsealRecord');
  expect(await readFile(String(rehearsal['roster']), 'utf8')).toContain('seal: recovery');
  const log = await readFile(join(directory, 'peer-1/server.log'), 'utf8');
  expect(log).toContain('degraded: encrypted with 2 of 3 tokens (hsm-c/seal:');
  expect(ended.stderr).toMatch(/permanently lost HSM token hsm-c[^]*one HSM token is not enough[^]*hsm-b is back/);
  expect(await readFile(join(directory, 'peer-1/server.hcl'), 'utf8')).toMatch(/token3_token_label = "hsm-d"/);
  // A plugin sees within a second that its server is gone.
  await waitUntil('nothing runs any more', () => processesNaming(directory).length === 0);
  // The PINs are in files of their owner, and nowhere else.
  const pins = (await readdir(join(directory, 'hsm'))).filter((name) => name.endsWith('.pin'));
  expect(pins).toHaveLength(4);
  for (const name of pins) {
    const pin = await readFile(join(directory, 'hsm', name), 'utf8');
    for (const text of [log, ended.stdout, ended.stderr]) expect(text).not.toContain(pin);
  }
});

it('knows no other seals', async () => {
  const ended = await quorate(['rehearse', '--seal', 'awskms', '--format', 'json'], { cwd: await temporaryFolder() });
  expect([ended.status, errorCode(ended)]).toEqual([1, 'usage']);
});
