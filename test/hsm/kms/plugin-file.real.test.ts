// Servers: openbao (the free edition of Vault has no HSM seals)
import { createHash } from 'node:crypto';
import { chmod, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { KmsPluginClient } from '../../../src/hsm/kms/plugin-client.ts';
import { type InstalledPlugin, installPlugin } from '../../../src/hsm/kms/install.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { installed, launched, oneToken, sealTokens } from '../../support/kms.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';

const PROGRAM_FAILED = 'program-failed';

let program: InstalledPlugin;
let hsm: SoftHsm;
let token: SoftToken;

beforeAll(async () => {
  program = await installed();
  hsm = await softHsm();
  token = (await sealTokens(hsm, 'hsm-a'))[0]!;
});

describe('the plugin file', () => {
  it('is one file, whose hash covers the addon in it', async () => {
    const bytes = await readFile(program.path);
    expect(createHash('sha256').update(bytes).digest('hex')).toBe(program.sha256);
    expect(await readdir(join(program.path, '..'))).toEqual(['quorate-kms']);
    expect(bytes.toString('latin1').split('\n')[1]).toContain(`exec '${process.execPath}' `);
  });

  it("runs nothing that the server's environment smuggles in", async () => {
    const trap = join(await temporaryFolder(), 'trap.cjs');
    await writeFile(trap, `require('node:fs').writeFileSync(${JSON.stringify(`${trap}.sprung`)}, '')`);
    await launched(
      program,
      { ...hsm.env, NODE_OPTIONS: `--require ${trap}`, NODE_PATH: trap, NODE_DEBUG: 'http2' },
      oneToken(token),
    );
    expect(await readdir(join(trap, '..'))).toEqual(['trap.cjs']);
  });

  it('says in words that its Node is gone', async () => {
    const path = join(await temporaryFolder(), 'quorate-kms');
    const bytes = (await readFile(program.path)).toString('latin1').replaceAll(process.execPath, '/nowhere/node');
    await writeFile(path, bytes, { encoding: 'latin1', mode: 0o755 });
    await expect(KmsPluginClient.launch({ command: path, env: {} })).rejects.toMatchObject({
      message: 'quorate-kms: there is no Node at /nowhere/node; install this plugin with quorate hsm plugin install',
    });
  });

  it('is not installed on a Node that does not run it', async () => {
    const folder = await temporaryFolder();
    await chmod(folder, 0o755);
    await expect(installPlugin({ folder, node: '/bin/true' })).rejects.toMatchObject({ code: PROGRAM_FAILED });
    expect(await readdir(folder)).toEqual([]);
  });

  it('says in words that it is not for people, when nobody launched it', async () => {
    const { spawnSync } = await import('node:child_process');
    const { status, stderr } = spawnSync(program.path, { encoding: 'utf8' });
    expect(status).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({
      '@level': 'error',
      '@message': expect.stringContaining('hsm plugin install') as string,
    });
  });
});
