import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RecordEvent, RecordLine } from '../../src/record/events.ts';
import { listIssuedShareSets } from '../../src/record/issued-shares.ts';
import { renderVerifyInstructions } from '../../src/record/output-checksums.ts';
import { readValidRecord } from '../../src/record/read.ts';
import { renderCeremonyReport } from '../../src/record/report.ts';
import { closed, digestOf, opened, writeRecord } from './samples.ts';

const issue = (set: number): RecordEvent => ({
  event: 'share.issued',
  who: 'Alice Example',
  file: `issued-${set}/alice-example.pgp`,
  ciphertext: digestOf(set.toString()),
});
const prove = (set: number): RecordEvent => ({
  event: 'share.proved',
  who: 'Alice Example',
  x: `0${set}`,
  salt: '0'.repeat(32),
  fingerprint: digestOf(set.toString()),
  generation: 2,
  how: 'in a test',
});
const live = (set: 'new' | 'old'): RecordEvent => ({
  event: 'check',
  code: 'live-set',
  ok: true,
  finding: `the ${set} shares are live`,
  facts: { set, by: 'a test' },
});

let folder: string;
let files = 0;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-issued-'));
});
afterAll(() => rm(folder, { recursive: true }));

async function linesOf(...events: readonly RecordEvent[]): Promise<readonly RecordLine[]> {
  files += 1;
  const path = join(folder, `${files}.jsonl`);
  await writeRecord(path, [opened, ...events]);
  return (await readValidRecord(path)).lines;
}

describe('the shares that a ceremony issued', () => {
  it('are pending until the cluster has taken them', async () => {
    expect(listIssuedShareSets(await linesOf(issue(1)))).toEqual([{ folder: 'issued-1', state: 'pending' }]);
    expect(listIssuedShareSets(await linesOf(issue(1), live('new')))).toEqual([{ folder: 'issued-1', state: 'valid' }]);
  });

  it('are void where the old ones stayed, or others were issued later', async () => {
    expect(listIssuedShareSets(await linesOf(issue(1), live('old')))).toEqual([{ folder: 'issued-1', state: 'void' }]);
    expect(listIssuedShareSets(await linesOf(issue(1), live('old'), issue(2)))).toEqual([
      { folder: 'issued-1', state: 'void' },
      { folder: 'issued-2', state: 'pending' },
    ]);
  });

  it('are not verified by a proof for a discarded set', async () => {
    const restarted = [issue(1), prove(1), live('old'), issue(2)];
    expect(renderCeremonyReport(await linesOf(...restarted)).match(/decryption not verified/g)).toHaveLength(1);
    expect(renderCeremonyReport(await linesOf(...restarted, prove(2)))).not.toContain('decryption not verified');
  });

  it('are told apart by CHECK.txt and the report', async () => {
    const lines = await linesOf(issue(1), prove(1), issue(2), prove(2), live('new'), closed());
    expect(renderVerifyInstructions(lines)).toMatch(/issued-1\/ is void.*\n.*issued-2\/ has the valid shares/);
    expect(renderCeremonyReport(lines).match(/invalid, discarded: issued-\d/g)).toEqual([
      'invalid, discarded: issued-1',
    ]);
  });
});
