import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readRaftStorage } from '../../../src/vault/raft/bolt-storage.ts';
import { chanceOf } from '../../faults/random.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { writeRaftDisk } from '../../support/raft-disk.ts';

const LONG = new Uint8Array(9000).fill(7);

it('finds values by their keys in the tree of the newest transaction, also those longer than a page', async () => {
  const folder = await temporaryFolder();
  const entries = ['core/a', 'core/b', 'core/c', 'z'].map((key): [string, Uint8Array] => [key, Buffer.from(key)]);
  writeRaftDisk(folder, [...entries, ['core/long', LONG]]);
  const wanted = ['core/a', 'core/long', 'z', 'a', 'core/bb', 'zz'];
  const found = await readRaftStorage(folder, wanted);
  expect([...found.keys()]).toEqual(['core/a', 'core/long', 'z']);
  expect(Buffer.from(found.get('z')!).toString()).toBe('z');
  expect(found.get('core/long')).toEqual(LONG);
});

it('finds nothing where there is no storage yet, and refuses what is none', async () => {
  const folder = await temporaryFolder();
  expect(await readRaftStorage(folder, ['a'])).toEqual(new Map());
  writeFileSync(join(folder, 'vault.db'), 'something else');
  await expect(readRaftStorage(folder, ['a'])).rejects.toMatchObject({ code: 'file-invalid' });
});

it('finds what is there, nothing, or a damaged file, whichever bytes are wrong', async () => {
  const folder = await temporaryFolder();
  writeRaftDisk(folder, [
    ['core/a', Buffer.from('a')],
    ['core/long', LONG],
  ]);
  const path = join(folder, 'vault.db');
  const whole = readFileSync(path);
  const chance = chanceOf('damaged storage');
  for (let trial = 0; trial < 400; trial += 1) {
    const bytes = Buffer.from(whole);
    // Where pages begin, a byte decides most.
    for (let left = 1 + chance.below(4); left > 0; left -= 1) {
      const at = chance.below(bytes.length / 4096) * 4096 + chance.below(chance.below(2) === 0 ? 96 : 4096);
      bytes[at] = chance.pick([0, 1, 0x7f, 0xff, chance.below(256)]);
    }
    writeFileSync(path, chance.below(4) === 0 ? bytes.subarray(0, chance.below(bytes.length)) : bytes);
    const found = await readRaftStorage(folder, ['core/a', 'core/long']).catch((error: unknown) => error);
    if (!(found instanceof Map)) expect(found, `trial ${trial}`).toMatchObject({ code: 'file-invalid' });
  }
});
