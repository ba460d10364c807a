// Servers: none
import { spawnSync } from 'node:child_process';
import { cp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { examples } from '../structure/manual.ts';
import { ROOT, trackedFiles } from '../structure/source-tree.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { forged } from '../support/forge.ts';

const actionlint = forged('actionlint', 'actionlint') ?? '';
const PLACEHOLDER = 'octo/quorate@v1';

/** Returns the problems that actionlint finds. Its other linters are off: they are not on every machine. */
function lint(cwd: string, files: readonly string[]): string {
  const args = ['-oneline', '-shellcheck=', '-pyflakes=', ...files];
  const { status, stdout, stderr } = spawnSync(actionlint, args, { cwd, encoding: 'utf8' });
  return status === 0 ? '' : `status ${String(status)}: ${stdout}${stderr}`;
}

/** Lints an example, which is a workflow, its jobs or a list of steps, in a repository that has the action. */
async function lintExample(text: string): Promise<string> {
  const repository = await temporaryFolder();
  for (const folder of ['.git', '.github/workflows']) await mkdir(join(repository, folder), { recursive: true });
  for (const part of ['action.yml', 'action']) await cp(join(ROOT, part), join(repository, part), { recursive: true });
  const asJob = `jobs:\n  job:\n    runs-on: ubuntu-latest\n    steps:\n${text.replaceAll(/^(?=.)/gm, '      ')}`;
  const jobs = text.startsWith('- ') ? asJob : text;
  const workflow = /^on:/m.test(jobs) ? jobs : `on: push\n${jobs}`;
  await writeFile(join(repository, '.github/workflows/example.yml'), workflow.replaceAll(PLACEHOLDER, './'));
  return lint(repository, []);
}

describe.skipIf(actionlint === '')('actionlint', () => {
  it('accepts the workflows of the manual, with the local action', async () => {
    const shown = examples.filter(({ text }) => text.includes(PLACEHOLDER));
    expect(shown.length).toBeGreaterThan(2);
    for (const { page, text } of shown) expect(await lintExample(text), page).toBe('');
  });

  it('would find an input that the action does not have', async () => {
    expect(await lintExample(`- uses: ${PLACEHOLDER}\n  with: { secrets: x }\n`)).toContain('"secrets" is not defined');
  });

  it("accepts this repository's workflows", () => {
    const workflows = trackedFiles().filter((path) => path.startsWith('.github/workflows/'));
    expect(workflows).not.toEqual([]);
    expect(lint(ROOT, workflows)).toBe('');
  });
});
