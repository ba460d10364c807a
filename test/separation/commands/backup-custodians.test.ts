import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { quorate } from '../../support/quorate.ts';

const RELEASED = join(import.meta.dirname, '../../released/separation');
const SSH_KEY = `SHA256:${'a'.repeat(43)}`;

const custodian = (name: string, digit: string, ssh?: string): object => ({
  name,
  pgp: { file: `${name}.asc`, fingerprint: digit.repeat(40) },
  ...(ssh === undefined ? {} : { ssh: { fingerprint: ssh } }),
});

/** Runs the proof on the exports of a released version, with these backup custodians in quorate.yaml. */
async function proveWith(south: readonly object[], { isKeyring = false, format = 'table' } = {}): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-test-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await cp(RELEASED, folder, { recursive: true });
  const backups = { north: [custodian('Ann', 'a', SSH_KEY), custodian('Bob', 'b')], south };
  let config = await readFile(join(folder, 'quorate.yaml'), 'utf8');
  for (const [node, custodians] of Object.entries(backups)) {
    config = config.replace(
      `cluster: ${node},`,
      `$& backup: ${JSON.stringify({ threshold: 2, custodians, copies: ['backups'] })},`,
    );
  }
  if (isKeyring) config = config.replace(/^( +)threshold: 2$/m, '$&\n$1kind: keyring');
  expect(config.includes('kind: keyring')).toBe(isKeyring);
  await writeFile(join(folder, 'quorate.yaml'), config);
  const args = [
    'separation',
    'prove',
    'north.separation.json',
    'south.separation.json',
    '--unsigned',
    '--without-server',
  ];
  const { stdout, stderr } = await quorate([...args, '--format', format], { cwd: folder });
  return stdout || stderr;
}

it('lists the backup custodians of quorate.yaml', async () => {
  const text = await proveWith([custodian('Dee', 'd'), custodian('Eve', 'e')]);
  expect(text).toContain('south  2 of 2 backup custodians can read its share: Dee, Eve');
  expect(text).toContain('fewest people who can together reconstruct the key');
  expect(text).not.toContain('custodians-overlap');
});

it.each([
  ['OpenPGP', custodian('Dee', 'A')],
  ['SSH', custodian('Dee', 'd', SSH_KEY)],
])('reports an %s key that serves two nodes', async (_, twin) => {
  const { breaches } = JSON.parse(await proveWith([twin, custodian('Eve', 'e')], { format: 'json' })) as {
    breaches: unknown[];
  };
  expect(breaches).toContainEqual(
    expect.objectContaining({ code: 'custodians-overlap', wallet: 'treasury', who: 'Ann' }),
  );
});

it("counts a keyring's custodians and readers like a wallet's", async () => {
  const south = [custodian('Ann', 'a'), custodian('Eve', 'e')];
  const text = await proveWith(south, { isKeyring: true });
  expect(text).toContain('custodians-overlap');
  expect(text).toBe(await proveWith(south));
});
