// Servers: none
import { execFile } from 'node:child_process';
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, describe, expect, it } from 'vitest';
import { version } from '../../src/core/package-info.ts';
import { readTracked, ROOT } from '../structure/source-tree.ts';
import { temporaryFolder } from '../support/cluster.ts';

const run = promisify(execFile);
const CHANGELOG = '# Changelog\n\n## 1.2.3\n\n- Read [the steps](docs/upgrading.md).\n\n## 1.2.2\n\n- Older.\n';

let checkout: string;

// A small package stands in for quorate, whose build package.real.test.ts covers.
beforeEach(async () => {
  checkout = await temporaryFolder();
  await mkdir(join(checkout, 'dist'));
  await cp(join(ROOT, 'bin/release'), join(checkout, 'bin/release'));
  const files = {
    'bin/setup': 'shift && exec "$@"',
    'package.json': JSON.stringify({ name: 'quorate', version: '1.2.3', files: ['dist'] }),
    'dist/sbom.cdx.json': '{ "bomFormat": "CycloneDX" }',
    'CHANGELOG.md': CHANGELOG,
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(checkout, name), text);
});

const release = (...args: string[]): Promise<unknown> => run('sh', ['bin/release', ...args], { cwd: checkout });

describe('bin/release', () => {
  it("creates the package, its SBOM, their checksums, and notes from the version's part of the changelog", async () => {
    await release('v1.2.3', 'new folder');
    const folder = join(checkout, 'new folder');
    const read = (name: string): Promise<string> => readFile(join(folder, name), 'utf8');
    const { stdout } = await run('sha256sum', ['--check', '--strict', 'SHA256SUMS'], { cwd: folder });
    expect(stdout).toBe('quorate-1.2.3.sbom.cdx.json: OK\nquorate-1.2.3.tgz: OK\n');
    expect(await read('quorate-1.2.3.sbom.cdx.json')).toContain('CycloneDX');
    expect(await read('notes.md')).toMatch(
      /^\s+- Read the steps \(`docs\/upgrading.md`\)\.\s+Built with Node v\d.*\n$/,
    );
    await expect(release('v1.2.3', 'new folder')).rejects.toThrow('already exists');
  });

  it('only checks the version without a folder', async () => {
    const before = await readdir(checkout);
    await release('v1.2.3');
    expect(await readdir(checkout)).toEqual(before);
  });

  it('refuses a tag of another version', async () => {
    await expect(release('v1.2.4', 'out')).rejects.toThrow('package.json has version 1.2.3');
    expect(await readdir(checkout)).not.toContain('out');
  });

  it('hints at a command that sets the version, and shows its usage for a malformed tag', async () => {
    const message = await release('v1.2.4').catch(String);
    await run('sh', ['-c', /run: (.*)/.exec(String(message))?.[1] ?? 'false'], { cwd: checkout });
    await expect(release('v1.2.4')).rejects.toThrow('Start it with "## 1.2.4"');
    await expect(release('1.2.4')).rejects.toThrow('such as v1.2.3');
  });

  it('leaves no folder behind when the package is incomplete', async () => {
    await rm(join(checkout, 'dist/sbom.cdx.json'));
    await expect(release('v1.2.3', 'out')).rejects.toThrow('sbom.cdx.json');
    expect(await readdir(checkout)).not.toContain('out');
  });

  it('refuses a version without changes', async () => {
    await writeFile(join(checkout, 'CHANGELOG.md'), CHANGELOG.replace(/- Read.*\n/, ''));
    await expect(release('v1.2.3')).rejects.toThrow('is empty');
  });

  it('refuses a changelog with changes that belong to no version', async () => {
    await writeFile(join(checkout, 'CHANGELOG.md'), CHANGELOG.replace('## ', '## Unreleased\n\n- New.\n\n## '));
    await expect(release('v1.2.3')).rejects.toThrow('starts with "## Unreleased"');
  });
});

it("has the package's version in the changelog", () => {
  expect(readTracked('CHANGELOG.md')).toContain(`\n## ${version}\n`);
});
