import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ensureSigningKeyFile, openNodeKeyFiles } from '../../../src/wallet/shares/node-key-files.ts';
import { temporaryFolder } from '../../support/cluster.ts';

it('a node signs with the key that systemd brings to its unit, before that of its own folder', async () => {
  const [home, credentials] = [await temporaryFolder(), await temporaryFolder()];
  const { signer, made } = await ensureSigningKeyFile(home, credentials);
  expect(made).toBe(true);
  await rename(join(home, 'signing.key'), join(credentials, 'quorate-signing-key'));
  await expect((await openNodeKeyFiles(home, 'treasury')).signer.sign(new Uint8Array())).rejects.toMatchObject({
    code: 'file-missing',
  });
  expect(await ensureSigningKeyFile(home, credentials)).toMatchObject({ signer: { key: signer.key }, made: false });
  const other = await ensureSigningKeyFile(home);
  expect(other.signer.key).not.toBe(signer.key);
  expect((await openNodeKeyFiles(home, 'treasury', credentials)).signer.key).toBe(signer.key);
  expect((await openNodeKeyFiles(home, 'treasury')).signer.key).toBe(other.signer.key);
});
