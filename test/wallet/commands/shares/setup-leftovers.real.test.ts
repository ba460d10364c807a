import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { at } from '../../../support/http.ts';
import { itOn } from '../../../support/only-on.ts';
import { sharedWallet } from '../../../support/wallet.ts';

const shared = sharedWallet();
const POLICY = 'quorate-shares-treasury-north';
const APPROLE = 'auth/approle/role/treasury-north';
const setup = (...args: readonly string[]) => shared().json(['shares', 'setup', 'treasury', ...args]);
const exists = async (path: string): Promise<boolean> => (await shared().root.north.read(path)) !== null;
const describeNorth = (north: Record<string, unknown>) => shared().describe({ nodes: { north } });
const policiesOf = (name: string) => [
  `sys/policies/acl/quorate-shares-${name}`,
  `sys/policies/acl/quorate-shares-${name}-operator`,
];

async function renameInFile(...pairs: readonly (readonly [RegExp, string])[]): Promise<void> {
  const file = join(shared().folder, 'quorate.yaml');
  await writeFile(
    file,
    pairs.reduce((text, [from, to]) => text.replace(from, to), await readFile(file, 'utf8')),
  );
}
const renameNorth = (name: string) => renameInFile([/^ {6}north:/m, `      ${name}:`]);

/** Checks, applies and checks again. Returns the removed paths and the warnings that remain. */
async function converge(...args: readonly string[]): Promise<{ removed: string[]; warnings: string }> {
  const extra = ({ value }: Awaited<ReturnType<typeof setup>>): string[] =>
    (value['changes'] as { path: string; state: string }[])
      .filter(({ state }) => state === 'extra')
      .map(({ path }) => path);
  const before = await setup('--check', ...args);
  const applied = await setup('--yes', ...args);
  expect(applied.status, applied.stderr).toBe(0);
  const removed = extra(applied);
  expect(extra(before)).toEqual(removed);
  if (removed.length > 0) expect(before.status).toBe(5);
  const after = await setup('--check', ...args);
  expect(after.status, after.stdout).toBe(0);
  return { removed, warnings: ((after.value['warnings'] ?? []) as string[]).join('\n') };
}

async function reset(): Promise<void> {
  await shared().describe();
  expect((await setup('--yes')).status).toBe(0);
}

describe('the leftovers of shares setup', () => {
  beforeAll(async () => {
    for (const type of ['kubernetes', 'jwt']) await shared().root.north.write(`sys/auth/${type}`, { type });
    await reset();
  });

  it('include the old role of every method, mount and name', async () => {
    const certificate = shared().clusters.north.cluster.caFile;
    const pods = { 'service-account': 'north', 'service-account-namespace': 'mpc', 'audience': 'x' };
    let previous = APPROLE;
    for (const [role, path] of [
      [{ method: 'approle', name: 'renamed' }, 'auth/approle/role/renamed'],
      [{ method: 'approle', name: 'again' }, 'auth/approle/role/again'],
      [{ method: 'approle', mount: 'other' }, 'auth/other/role/treasury-north'],
      [{ method: 'cert', certificate }, 'auth/cert/certs/treasury-north'],
      [{ method: 'kubernetes', ...pods }, 'auth/kubernetes/role/treasury-north'],
      [{ method: 'jwt', audience: 'mpc', subject: 'north' }, 'auth/jwt/role/treasury-north'],
      [{ method: 'approle' }, APPROLE],
    ] as const) {
      await describeNorth({ auth: undefined, role });
      expect(await converge()).toEqual({ removed: [previous], warnings: '' });
      expect([await exists(previous), await exists(path)]).toEqual([false, true]);
      previous = path;
    }
  });

  it('include the role and policies of a renamed node, also with --node', async () => {
    await reset();
    await renameNorth('east');
    expect((await converge('--node', 'east')).removed).toEqual([APPROLE, ...policiesOf('treasury-north')]);
    await reset();
    expect(await exists('auth/approle/role/treasury-east')).toBe(false);
  });

  it('include those of a node that left the cluster, but not of a node that was not selected', async () => {
    const south = { cluster: 'north', mount: 'south' };
    await shared().describe({ nodes: { south }, wallet: { 'accept-shared-root': true } });
    expect(await converge()).toEqual({ removed: [], warnings: '' });
    expect(await converge('--node', 'north')).toEqual({ removed: [], warnings: '' });
    await shared().describe();
    expect((await converge()).removed).toEqual(['auth/approle/role/treasury-south', ...policiesOf('treasury-south')]);
  });

  it('exclude a wallet whose name starts with the same words', async () => {
    await describeNorth({ auth: undefined });
    await renameInFile([/^ {2}treasury:/m, '  treasury-cold:']);
    expect((await shared().json(['shares', 'setup', 'treasury-cold', '--yes', '--node', 'north'])).status).toBe(0);
    await shared().describe();
    expect(await converge()).toEqual({ removed: [], warnings: '' });
  });

  it('exclude a hand-made role and an edited policy, which are reported', async () => {
    const { north } = shared().root;
    const [role, policy] = ['auth/approle/role/by-hand', 'sys/policies/acl/quorate-shares-treasury-reader'];
    await north.write(role, { token_policies: [POLICY] });
    await north.write(policy, { policy: 'path "mpc/data/treasury/statements" { capabilities = ["read"] }' });
    const { removed, warnings } = await converge();
    expect(removed).toEqual([]);
    expect(warnings).toContain(`${role} grants the policy ${POLICY}`);
    expect(warnings).toContain('quorate-shares-treasury-reader');
    for (const path of [role, policy]) await north.delete(path);
  });

  it('exclude the login of a node without a role, even if it has the settings of a setup', async () => {
    const { root, clusters } = shared();
    await describeNorth({ auth: undefined, role: undefined });
    const unknown = await converge();
    expect([unknown.removed, unknown.warnings]).toEqual([[], expect.stringContaining(APPROLE)]);
    await root.north.write('auth/cert/certs/mine', {
      certificate: await readFile(clusters.north.cluster.caFile, 'utf8'),
      token_policies: [POLICY],
      token_no_default_policy: true,
      token_type: 'batch',
    });
    await describeNorth({ auth: { method: 'cert' }, role: undefined });
    expect(await converge()).toEqual({ removed: [APPROLE], warnings: '' });
    await describeNorth({ auth: { method: 'cert', role: 'Mine' }, role: undefined });
    expect(await converge()).toEqual({ removed: [], warnings: '' });
    await renameNorth('east');
    const renamed = await converge();
    expect(renamed.removed).toEqual([`sys/policies/acl/${POLICY}-operator`]);
    expect(renamed.warnings).toContain(`the policy ${POLICY} `);
    await root.north.delete('auth/cert/certs/mine');
    await reset();
  });

  it('are a warning for a token that may not list', async () => {
    const { asRoot, root, folder } = shared();
    await root.north.write('sys/policies/acl/reader', { policy: 'path "*" { capabilities = ["read", "sudo"] }' });
    const { body } = await asRoot('north', 'POST', 'auth/token/create', { policies: ['reader'] });
    await writeFile(join(folder, 'reader.token'), String(at(body, 'auth', 'client_token')), { mode: 0o600 });
    await shared().describe({ clusters: { north: { auth: { method: 'token-file', file: 'reader.token' } } } });
    const { status, stderr } = await setup('--check');
    expect(status, stderr).toBe(0);
    expect(stderr).toContain('on the cluster of north that are no longer in the setup file were not checked');
  });

  itOn('openbao')('are searched for in the namespace of each node', async () => {
    const { north } = shared().root;
    await north.write('sys/namespaces/inner', {});
    const describeSouth = (name: string) =>
      shared().describe({
        nodes: { south: { cluster: 'north', namespace: 'inner', role: { method: 'approle', name } } },
        wallet: { 'accept-shared-root': true },
      });
    // The name of north's role in the root namespace must not protect this role.
    await describeSouth('treasury-north');
    expect((await converge()).removed).toEqual([]);
    await describeSouth('new');
    expect((await converge()).removed).toEqual([APPROLE]);
    expect([await exists(APPROLE), await north.inNamespace('inner').read(APPROLE)]).toEqual([true, null]);
  });
});
