import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readKey } from 'openpgp';
import { temporaryFolder } from './cluster.ts';
import { sealTo } from './pgp.ts';
import { type Ended, startQuorate } from './quorate.ts';

export const CUSTODIAN_PASSPHRASE = 'canary horse battery staple';

export interface Laptop {
  readonly folder: string;
  /** The custodian's home, with the key and the shares. */
  readonly home: string;
  readonly env: Readonly<Record<string, string>>;
  /** The options that unlock a key with `CUSTODIAN_PASSPHRASE`. */
  readonly unlock: readonly string[];
  /** Runs `quorate ARGS` in `folder`. */
  run(...args: readonly string[]): Promise<Ended>;
}

/** Creates a custodian's machine without a key. Unless `env` names a PATH, it has no gpg and no other program. */
export async function createLaptop(more: Readonly<Record<string, string>> = {}): Promise<Laptop> {
  const folder = await temporaryFolder();
  const home = join(folder, 'custodian');
  const env = { QUORATE_CUSTODIAN_HOME: home, PATH: join(folder, 'no-programs'), ...more };
  await writeFile(join(folder, 'passphrase'), `${CUSTODIAN_PASSPHRASE}\n`, { mode: 0o600 });
  return {
    folder,
    home,
    env,
    unlock: ['--passphrase-file', join(folder, 'passphrase')],
    run: (...args) => startQuorate(args, { cwd: folder, env }).ended,
  };
}

/** Encrypts a text to the laptop's custodian key, into a file in its folder. */
export async function issueTo({ folder, home }: Laptop, file: string, text: string): Promise<void> {
  const armoured = await readFile(join(home, 'identity', 'public.asc'), 'utf8');
  const key = await readKey({ armoredKey: armoured });
  await writeFile(join(folder, file), await sealTo(key.write(), text));
}
