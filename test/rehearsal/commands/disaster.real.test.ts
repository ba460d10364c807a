import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { readRunbookSection } from '../../../src/recovery-kit/runbook/read-section.ts';
import type { DisasterRehearsal } from '../../../src/rehearsal/disaster/rehearse.ts';
import { renderDisasterRehearsalSummary } from '../../../src/rehearsal/disaster/summary.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { markedServer } from '../../support/marked-server.ts';
import { waitUntilNoProcessIn } from '../../support/processes.ts';
import { quorate } from '../../support/quorate.ts';
import { FLAVOUR } from '../../support/server.ts';

const TIMEOUT_MS = 400_000;

it("recovers on new servers with the commands of the kit's runbook", { timeout: TIMEOUT_MS }, async () => {
  const cwd = await temporaryFolder();
  const env = { ...(await markedServer(cwd)), HOME: await temporaryFolder(), BAO_ADDR: 'not an address' };
  const stop = () => quorate(['rehearse', '--stop', "it's d"], { cwd, env });
  onTestFinished(async () => {
    await stop();
  });
  const args = ['--scenario', 'disaster', '--server', FLAVOUR, '--directory', "it's d", '--keep', '--format', 'json'];
  const ended = await quorate(['rehearse', ...args], { cwd, env });
  expect(ended.status, ended.stderr).toBe(0);
  const rehearsal = JSON.parse(ended.stdout) as DisasterRehearsal;
  const { directory, steps, recoverySeconds } = rehearsal;
  expect(rehearsal).toMatchObject({ server: FLAVOUR, secretRecovered: true, oldLoginRefused: true, verified: true });
  expect(['laptop', 'old-servers'].filter((name) => existsSync(join(directory, name)))).toEqual([]);
  expect(renderDisasterRehearsalSummary(rehearsal, 0).join('\n')).toContain(`took ${recoverySeconds} s`);

  const runbook = await readFile(join(directory, 'recovery/RUNBOOK.md'), 'utf8');
  for (const [id, section] of Object.entries({ restore: 'cluster', login: 'administrator' })) {
    const written = readRunbookSection(runbook, `rehearsal/${section}`).filter((step) => step.kind === 'command');
    expect(steps.find((step) => step.id === id)?.commands).toMatchObject(
      written.map(({ command }) => ({ command, status: 0 })),
    );
  }
  const secretId = await readFile(join(directory, 'recovery/secrets/rehearsal.secret-id'), 'utf8');
  expect(`${ended.stdout}${ended.stderr}${await readFile(rehearsal.log, 'utf8')}`).not.toContain(secretId);
  const checked = await quorate(['kit', '--check'], { cwd: join(directory, 'recovery') });
  expect(checked.status, checked.stdout).toBe(0);

  expect((await stop()).status).toBe(0);
  await waitUntilNoProcessIn(directory);
  expect(existsSync(directory)).toBe(false);
});
