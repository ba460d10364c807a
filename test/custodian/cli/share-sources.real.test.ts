// Servers: none
import { mkdtemp, open, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { readShareSource, type ShareSource } from '../../../src/custodian/cli/share-sources.ts';
import { createGpgCli } from '../../../src/core/programs/gpg.ts';
import { createSubprocessRunner } from '../../../src/core/programs/run.ts';
import { type GnupgHome, gnupgHome } from '../../support/gnupg.ts';
import { sealTo } from '../../support/pgp.ts';

const program = createGpgCli(createSubprocessRunner(process.env), process.env);
let folder: string;
let home: GnupgHome;
let publicKey: Uint8Array;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-sources-'));
  home = await gnupgHome();
  const fingerprint = await home.generate('Alice', 'ed25519', 'sign,cert');
  await home.addSubkey(fingerprint, 'cv25519', 'encr');
  publicKey = await home.exportKey(fingerprint);
});

afterAll(async () => {
  await home.remove();
  await rm(folder, { recursive: true });
});

/** A message whose last byte is this one, as one in 256 is. */
async function sealedWithEnd(end: number): Promise<Uint8Array> {
  for (;;) {
    const message = await sealTo(publicKey, 'the share');
    if (message.at(-1) === end) return message;
  }
}

const read = async (source: ShareSource): Promise<string> => {
  const text = await readShareSource({ cwd: folder }, program, source, { home: home.path });
  return text.exposeText();
};

it.each([
  ['a newline', 0x0a],
  ['a carriage return', 0x0d],
])('a PGP message may end with the byte of %s', async (_, end) => {
  const message = await sealedWithEnd(end);
  for (const mode of [0o600, 0o644]) {
    const path = join(folder, `${end}-${mode.toString(8)}.pgp`);
    await writeFile(path, message, { mode });
    expect(await read({ kind: 'file', path })).toBe('the share');
    const handle = await open(path);
    try {
      expect(await read({ kind: 'descriptor', descriptor: handle.fd })).toBe('the share');
    } finally {
      await handle.close();
    }
  }
});

it('of several shares in a file the one that is meant is read', async () => {
  const hex = (number: number): string => `${'ab'.repeat(32)}0${number}`;
  const path = join(folder, 'init.json');
  await writeFile(path, JSON.stringify({ unseal_keys_hex: [1, 2, 3].map(hex) }), { mode: 0o600 });
  expect(await read({ kind: 'file', path: `${path}#2` })).toBe(hex(2));
  await expect(read({ kind: 'file', path: `${path}#4` })).rejects.toMatchObject({ code: 'share-invalid' });
  // A file may be called so.
  await writeFile(`${path}#2`, hex(7), { mode: 0o600 });
  expect(await read({ kind: 'file', path: `${path}#2` })).toBe(hex(7));
});
