import { access, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  listRecordedCeremonies,
  deleteRecordIfNothingHappened,
  findUnfinishedKeyChangeCeremony,
} from '../../../src/ceremony/engine/ceremony-history.ts';
import type { RecordEvent } from '../../../src/record/events.ts';
import { createRecord } from '../../../src/record/recorder.ts';

const DIGEST = `sha256:${'0'.repeat(64)}`;
const started = (id: string): RecordEvent => ({ event: 'step.started', step: '1', id, title: id, who: 'somebody' });
const check: RecordEvent = { event: 'check', code: 'reachable', ok: false, finding: 'nobody answers' };
const failed: RecordEvent = { event: 'error', code: 'preflight-failed', message: '1 check failed' };
const cancelled: RecordEvent = { event: 'error', code: 'cancelled', message: 'somebody left', asking: true };
const taken: RecordEvent = { event: 'lock', state: 'taken' };
const freed: RecordEvent = { event: 'lock', state: 'released' };
const closed: RecordEvent = { event: 'ceremony.closed', result: 'complete', outputs: {} };

const NOTHING: Readonly<Record<string, readonly RecordEvent[]>> = {
  'a check that failed': [check, failed],
  'a notice beside a check that failed': [{ event: 'note', text: 'The version is hidden.' }, check, failed],
  'a question that nobody answered': [started('collect'), cancelled],
  'the same with the lock, which is free again': [
    started('open'),
    taken,
    { event: 'step.done', step: '1', id: 'open' },
    started('drill'),
    freed,
    cancelled,
  ],
};

const SOMETHING: Readonly<Record<string, readonly RecordEvent[]>> = {
  'a lock that is still held': [started('open'), taken, cancelled],
  'a request whose end nobody knows': [started('collect'), { ...cancelled, asking: false }],
  'a note of a step': [started('collect'), { event: 'note', text: 'Something was done.' }, cancelled],
  'a process that was killed': [started('collect')],
  'an operation that was about to start': [
    started('collect'),
    { event: 'operation.starting', operation: 'rotation' },
    cancelled,
  ],
  'a share that was refused': [
    started('collect'),
    { event: 'share.refused', reason: 'share-unknown' },
    { event: 'error', code: 'share-unknown', message: 'refused' },
  ],
  'a check that was accepted': [{ ...check, accepted: 'in an emergency' }, failed],
  'words that people said': [started('collect'), { event: 'people', say: 'Open the bags.', fields: {} }, cancelled],
  'custodians who were invited': [
    started('collect'),
    { event: 'check', code: 'invitation', ok: true, finding: 'custodians were invited' },
    cancelled,
  ],
};

describe('records', () => {
  let records: string;
  let made = 0;
  beforeAll(async () => {
    records = await mkdtemp(join(tmpdir(), 'quorate-'));
  });
  afterAll(() => rm(records, { recursive: true }));

  async function attempt(events: readonly RecordEvent[], kind = 'drill', into = records): Promise<string> {
    const id = `2027-01-12-${kind}-${(made += 1).toString().padStart(8, '0')}`;
    const folder = join(into, id);
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, 'script.yaml'), '');
    const time = new Date(Date.UTC(2027, 0, 12, 10, made));
    const recorder = await createRecord(join(folder, 'record.jsonl'), { now: () => time });
    const quorate = { version: '0', build: 'source' };
    const opened = { id, kind, title: 'A test', cluster: 'prod', script: DIGEST, quorate };
    for (const event of [{ event: 'ceremony.opened', ...opened } as const, ...events]) await recorder.append(event);
    await recorder.close();
    return folder;
  }

  it.each(Object.entries(NOTHING))('of nothing but %s are removed', async (_, events) => {
    const folder = await attempt(events);
    expect((await listRecordedCeremonies(records))[0]).toMatchObject({ folder, state: 'nothing happened' });
    await writeFile(join(folder, 'report.html'), '');
    expect(await deleteRecordIfNothingHappened(folder)).toBe(false);
    await rm(join(folder, 'report.html'));
    expect(await deleteRecordIfNothingHappened(folder)).toBe(true);
    await expect(access(folder)).rejects.toThrow();
  });

  it.each(Object.entries(SOMETHING))('of %s stay, and can be resumed', async (_, events) => {
    const folder = await attempt(events);
    expect(await deleteRecordIfNothingHappened(folder)).toBe(false);
    expect((await listRecordedCeremonies(records))[0]).toMatchObject({ folder, state: 'unfinished' });
  });

  it('are listed newest first, also those that cannot be read', async () => {
    await attempt([closed]);
    const odd = join(records, '2027-01-12-odd');
    await mkdir(odd);
    await writeFile(join(odd, 'record.jsonl'), 'odd\n');
    await mkdir(join(records, 'no-ceremony'));
    const states = (await listRecordedCeremonies(records)).map(({ state }) => state);
    expect([states[0], states.at(-1), states.length]).toEqual([
      'finished',
      'unreadable',
      made + 1 - Object.keys(NOTHING).length,
    ]);
    expect(await listRecordedCeremonies(join(records, 'nowhere'))).toEqual([]);
  });

  it('tell of the ceremony that has yet to decide which shares are valid, until a later one has', async () => {
    const own = join(records, '.own');
    const waits = async (cluster = 'prod'): Promise<string | undefined> =>
      (await findUnfinishedKeyChangeCeremony(own, { cluster }))?.folder;
    await attempt([closed], 'init', own);
    expect(await waits()).toBeUndefined();
    const rotation = await attempt([started('collect')], 'rotate-root-key', own);
    await attempt([started('collect')], 'unseal', own);
    await attempt([check, failed], 'init', own);
    expect(await waits()).toBe(rotation);
    expect(await waits('another')).toBeUndefined();
    await attempt([closed], 'rotate-root-key', own);
    expect(await waits()).toBeUndefined();
  });
});
