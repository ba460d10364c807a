// Servers: none
import { writeFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, expect, describe, it } from 'vitest';
import { rosterOf, layDesk } from '../../support/desk.ts';
import { type Laptop, createLaptop } from '../../support/custodian-laptop.ts';
import { createRosterForNewShares } from '../../../src/ceremony-protocol/roster/roster.ts';
import { errorCode, type Ended } from '../../support/quorate.ts';
import { expectNothingOf } from '../../support/remote-custodians.ts';

const SHARES = ['01', '02', '03'].map((x) => 'a1'.repeat(32) + x);
const OLD_SHARE = `${'b2'.repeat(32)}01`;

let laptop: Laptop;

beforeEach(async () => {
  laptop = await createLaptop();
  const { folder } = laptop;
  const old = rosterOf([OLD_SHARE], { cluster: 'prod', threshold: 1 });
  const roster = createRosterForNewShares(old, rosterOf(SHARES, { cluster: 'prod', threshold: 2 }).shares, {
    threshold: 2,
  });
  await layDesk(folder, { prod: { peers: [{ name: 'one', address: 'https://vault.invalid:8200' }], roster } });
  for (const [name, text] of Object.entries({
    'share': SHARES[0],
    'old-share': OLD_SHARE,
    'new': 'another long passphrase',
    'short': 'short',
  }))
    await writeFile(join(folder, name), `${text}\n`, { mode: 0o600 });
  expect((await laptop.run('custodian', 'init', '--name', 'Alice Example', ...laptop.unlock)).status).toBe(0);
  expect((await laptop.run('custodian', 'add-share', 'share')).status).toBe(0);
});

const decryptWith = async (file: string): Promise<string | undefined> => {
  const ended = await laptop.run('custodian', 'decrypt', '--passphrase-file', file);
  return errorCode(ended) ?? ended.stdout.trim();
};

describe('custodian passphrase', () => {
  it('leaves the shares readable with the new passphrase alone', async () => {
    expect((await laptop.run('custodian', 'passphrase', ...laptop.unlock, '--new-passphrase-file', 'new')).status).toBe(
      0,
    );
    expect([await decryptWith('new'), await decryptWith('passphrase')]).toEqual([SHARES[0], 'key-unusable']);
  });

  it('changes nothing after a wrong passphrase, or for a short one', async () => {
    const change = async (current: string, next: string): Promise<string | undefined> =>
      errorCode(
        await laptop.run('custodian', 'passphrase', '--passphrase-file', current, '--new-passphrase-file', next),
      );
    expect([await change('new', 'new'), await change('passphrase', 'short')]).toEqual(['key-unusable', 'usage']);
    expect(await decryptWith('passphrase')).toBe(SHARES[0]);
  });
});

describe('custodian recover', () => {
  const recover = (...args: string[]): Promise<Ended> =>
    laptop.run('custodian', 'recover', '--passphrase-file', 'new', ...args);

  it('replaces a key whose passphrase is forgotten, and keeps the old key', async () => {
    await laptop.run('custodian', 'paper', '--output', 'paper', ...laptop.unlock);
    const recovered = await recover('paper', '--yes');
    expect(recovered.stdout, recovered.stderr).toContain('Ask your administrator for a rotation of prod');
    expectNothingOf(recovered, ...SHARES);
    expect(await decryptWith('new')).toBe(SHARES[0]);
    expect((await readdir(laptop.home)).filter((name) => name.startsWith('identity'))).toHaveLength(2);
  });

  it('leaves the key alone without a confirmation, or with the paper copy of a replaced share', async () => {
    expect([errorCode(await recover('share')), errorCode(await recover('old-share', '--yes'))]).toEqual([
      'terminal-needed',
      'share-generation',
    ]);
    expect(await decryptWith('passphrase')).toBe(SHARES[0]);
  });
});
