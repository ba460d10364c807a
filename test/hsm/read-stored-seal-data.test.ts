import { expect, it } from 'vitest';
import { encodeBlobInfo } from '../../src/hsm/kms/protobuf-messages.ts';
import { readSealDataFromStorage } from '../../src/hsm/read-stored-seal-data.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { writeRaftDisk } from '../support/raft-disk.ts';

const config = (text: string): [string, Uint8Array] => ['core/seal-config', Buffer.from(text)];
const bytes = Uint8Array.of(1, 2, 3);
const blob = { ciphertext: bytes, iv: bytes, keyId: 'one', wrappedKey: bytes };

it('reads what a server has stored under its seal, and by which', async () => {
  const folder = await temporaryFolder();
  expect(await readSealDataFromStorage(folder)).toBeUndefined();
  const root: [string, Uint8Array] = ['core/hsm/barrier-unseal-keys', encodeBlobInfo(blob)];
  writeRaftDisk(folder, [config('{"type":"quorate-kms"}'), root]);
  expect(await readSealDataFromStorage(folder)).toMatchObject({ type: 'quorate-kms', blobs: [{ keyId: 'one' }] });
  writeRaftDisk(folder, [config('{"type":"pkcs11"}'), root]);
  expect(await readSealDataFromStorage(folder)).toEqual({ type: 'pkcs11', blobs: [] });
});

it('refuses what it does not understand, and quotes nothing of it', async () => {
  const folder = await temporaryFolder();
  for (const entries of [
    [config('{"secret')],
    [config('{"type":"quorate-kms"}'), ['core/recovery-key', Uint8Array.of(0x0a, 0xff)] as [string, Uint8Array]],
  ]) {
    writeRaftDisk(folder, entries);
    await expect(readSealDataFromStorage(folder)).rejects.toMatchObject({
      code: 'file-invalid',
      message: "cannot parse the seal configuration in the server's storage",
    });
  }
});
