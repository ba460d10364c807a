// Servers: openbao (the chunks are the same for every server)
import { execFile } from 'node:child_process';
import { cp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { prepareNodeBoot } from '../bench/cases/node-boot.ts';
import { environment } from '../bench/quorate.ts';
import { temporaryFolder } from '../support/cluster.ts';

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, '../..');

/** The groups of `loadedTogether` in rolldown.config.ts. */
const EVERY_START = ['main', 'rolldown-runtime', 'error-codes'];
const NODE_BOOT = [...EVERY_START, 'command', 'client', 'login', 'schema', 'node', 'boot'];
/** 40 KB of code add about 1 % to the time of a boot. */
const MAX_NODE_BOOT_BYTES = 660_000;

/** Returns the files of these groups. A chunk without a code cache is not among them. */
async function listCachedChunks(groups: readonly string[]): Promise<readonly string[]> {
  const files = await readdir(join(ROOT, 'dist/cache'));
  return files.filter((file) => groups.includes(file.replace(/(?:-[\w-]{8})?\.cjs$/, '')));
}

/** Installs a quorate that fails if it loads any other chunk, and returns its launcher. */
async function installOnly(chunks: readonly string[]): Promise<string> {
  const folder = await temporaryFolder();
  for (const file of ['bin/quorate', 'dist/quorate.cjs', ...chunks.map((chunk) => `dist/chunks/${chunk}`)])
    await cp(join(ROOT, file), join(folder, file));
  return join(folder, 'bin/quorate');
}

describe('start-up', () => {
  it('loads no command to print the version', async () => {
    const quorate = await installOnly(await listCachedChunks(EVERY_START));
    expect((await run(quorate, ['--version'], { env: environment() })).stdout).toMatch(/^quorate \d/);
  });

  it('boots a node from the cached chunks alone, without the YAML parser', async () => {
    const { boot, env, cwd, close } = await prepareNodeBoot();
    onTestFinished(close);
    const quorate = await installOnly(await listCachedChunks(NODE_BOOT));
    expect((await run(quorate, boot, { env, cwd })).stderr).toContain('north is starting treasury');
  });

  it("keeps a boot's chunks small and in ASCII, which V8 need not decode", async () => {
    const chunks = await listCachedChunks(NODE_BOOT);
    const sources = await Promise.all(chunks.map((chunk) => readFile(join(ROOT, 'dist/chunks', chunk))));
    expect(sources.map((source) => source.toString()).flatMap((text) => text.match(/.*\P{ASCII}.*/gu) ?? [])).toEqual(
      [],
    );
    expect(Buffer.concat(sources).length).toBeLessThan(MAX_NODE_BOOT_BYTES);
  });
});
