// Servers: none
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { renderRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import { slugifyPersonName } from '../../../src/ceremony-protocol/scripts/common-fields.ts';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { type Ended, quorate } from '../../support/quorate.ts';

/* What voids a signature: test/ceremony-protocol/roster/signatures.real.test.ts. */

const NAMES = ['Alice', 'Bo', 'Chris'] as const;
let folder: string;
let people: readonly SimulatedCustodian[];

const run = (...args: readonly string[]): Promise<Ended> => quorate(['custodian', ...args], { cwd: folder });

beforeAll(async () => {
  folder = await temporaryFolder();
  people = await madeUpCustodians(...NAMES);
  const roster = renderRoster({
    cluster: 'prod-eu',
    generation: 1,
    threshold: 2,
    seal: 'shamir',
    shares: people.map(({ name, sshFingerprint }, index) => ({
      'holder': name,
      'x': `0${index + 1}`,
      'fingerprint': { salt: 'ab'.repeat(16), sha256: `${index}c`.repeat(32) },
      'ssh': sshFingerprint,
      'status': 'proved',
      'proved-at': '2027-01-12T10:04:31.000Z',
    })),
  });
  await writeFile(join(folder, 'roster.yaml'), roster);
  const lines = people.map(
    async ({ name, sshPublicFile }) => `${slugifyPersonName(name)} ${await readFile(sshPublicFile, 'utf8')}`,
  );
  await writeFile(join(folder, 'allowed'), (await Promise.all(lines)).join(''));
});

const keyOf = (name: string): string => people.find((one) => one.name === name)?.sshKeyFile ?? '';
const verify = async (): Promise<Ended> =>
  run('verify', 'roster.yaml', '--allowed-signers', 'allowed', '--format', 'json');

describe('a roster', () => {
  test('is trusted once a threshold of its custodians has signed it', async () => {
    expect(await verify()).toMatchObject({ status: 5 });
    for (const [index, name] of ['Alice', 'Bo'].entries()) {
      const signed = await run('sign', 'roster.yaml', '--key', keyOf(name), '--as', name);
      expect(signed.status).toBe(0);
      expect((await verify()).status).toBe(index === 1 ? 0 : 5);
    }
    expect(JSON.parse((await verify()).stdout)).toMatchObject({
      trusted: true,
      signed: ['Alice', 'Bo'],
      needed: 2,
      void: [],
    });
  });

  test('is checked against keys that the checker brings, never without', async () => {
    expect((await run('verify', 'roster.yaml')).status).toBe(1);
  });
});
