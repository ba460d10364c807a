import { existsSync } from 'node:fs';
import { type FileHandle, open, readdir, readFile, stat, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { issueSecretId } from '../../../../src/wallet/setup/secret-ids.ts';
import { errorCode } from '../../../support/quorate.ts';
import { type NodeName, NODES, sharedWallet } from '../../../support/wallet.ts';
import { foundIn } from '../../../watch/support.ts';

const shared = sharedWallet();
const setup = (...args: readonly string[]) => shared().run(['shares', 'setup', 'treasury', ...args]);
const inFolder = (...parts: readonly string[]): string => join(shared().folder, ...parts);
const accessors = (node: NodeName) => shared().root[node].list(`auth/approle/role/treasury-${node}/secret-id`);

async function logsIn(node: NodeName, file: string): Promise<boolean> {
  const body = { role_id: `${node}-role-id`, secret_id: await readFile(file, 'utf8') };
  return (await shared().asRoot(node, 'POST', 'auth/approle/login', body)).status === 200;
}

describe('shares setup --secret-ids', () => {
  it('writes a private file that each node can log in with, without showing it or alerting', async () => {
    let output = '';
    const alerts = await foundIn(
      shared().clusters.north,
      async () => {
        const { status, stdout, stderr } = await setup('--yes', '--secret-ids', 'ids', '--format', 'json');
        expect(status, stderr).toBe(0);
        expect(JSON.parse(stdout)).toMatchObject({ secretIds: NODES.map((node) => ({ node, state: 'issued' })) });
        output = stdout + stderr;
      },
      shared().folder,
    );
    // The operator of this test has a root token.
    expect(alerts.map(({ rule }) => rule)).toEqual(['root-token']);
    const records = await readdir(inFolder('records', 'setups'));
    const announced = await Promise.all(records.map((name) => readFile(inFolder('records', 'setups', name), 'utf8')));
    expect(announced.join('')).toContain('auth/approle/role/treasury-north/secret-id');
    for (const node of NODES) {
      const file = inFolder('ids', `${node}.secret-id`);
      expect((await stat(file)).mode & 0o777).toBe(0o600);
      expect(output).not.toContain(await readFile(file, 'utf8'));
      expect(await logsIn(node, file)).toBe(true);
    }
  });

  it('keeps existing files and links, and issues nothing for them', async () => {
    const { status, stdout } = await setup('--secret-ids', 'ids');
    expect([status, stdout]).toEqual([0, expect.stringMatching(/Kept .*north\.secret-id/)]);
    await symlink(inFolder('target'), inFolder('north.secret-id'));
    expect((await setup('--yes', '--node', 'north', '--secret-ids', '.')).stdout).toContain('Kept ');
    expect(existsSync(inFolder('target'))).toBe(false);
    expect(await accessors('north')).toHaveLength(1);
  });

  it('issues nothing with --check, without a confirmation, or into a file as the folder', async () => {
    expect(errorCode(await setup('--check', '--secret-ids', 'new'))).toBe('usage');
    expect(errorCode(await setup('--secret-ids', 'new'))).toBe('terminal-needed');
    expect(errorCode(await setup('--yes', '--secret-ids', 'quorate.yaml'))).toBe('file-invalid');
    expect(await accessors('north')).toHaveLength(1);
  });

  it('destroys a secret id that could not be written', async () => {
    const handle = await open(inFolder('quorate.yaml'));
    await handle.close();
    const diskFull = Object.assign(new Error('no space'), { code: 'ENOSPC', errno: -28, syscall: 'write' });
    const write = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'writeFile').mockRejectedValueOnce(diskFull);
    const file = inFolder('full');
    const target = { node: 'north', session: shared().root.north, rolePath: 'auth/approle/role/treasury-north' };
    await expect(
      issueSecretId({ ...target, file, exists: false, signingKey: '' }, new AbortController().signal),
    ).rejects.toMatchObject({ code: 'file-invalid' });
    expect(write).toHaveBeenCalledOnce();
    write.mockRestore();
    expect(existsSync(file)).toBe(false);
    expect(await accessors('north')).toHaveLength(1);
  });

  it('separates nodes whose files have the same name, also when they are set up one by one', async () => {
    const withFile = (node: NodeName) => ({
      auth: { 'method': 'approle', 'role-id': `${node}-role-id`, 'secret-id-file': '/etc/quorate/secret-id' },
    });
    await shared().describe({ nodes: { north: withFile('north'), south: withFile('south') } });
    for (const node of NODES) {
      expect(existsSync(inFolder('same', node))).toBe(false);
      expect((await setup('--yes', '--node', node, '--secret-ids', 'same')).status).toBe(0);
      expect(await logsIn(node, inFolder('same', node, 'secret-id'))).toBe(true);
    }
  });

  it('names the file after a node without auth, and skips other methods', async () => {
    const role = { method: 'cert', certificate: shared().clusters.south.cluster.caFile };
    await shared().describe({ nodes: { north: { auth: undefined }, south: { auth: undefined, role } } });
    expect((await setup('--yes', '--secret-ids', 'mixed')).status).toBe(0);
    expect(await readdir(inFolder('mixed'))).toEqual(['north.secret-id']);
  });
});
