import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseAuditedRequest } from '../../../src/record/audit/requests-in-audit-log.ts';
import { verifyAgainstAuditLogs } from '../../../src/record/audit/verify.ts';
import { openAuditLog } from '../../../src/vault/audit/read.ts';
import type { RecordEvent } from '../../../src/record/events.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { createWatchRules } from '../../../src/watch/create-rules.ts';
import { type WatcherState, AuditLogWatcher } from '../../../src/watch/watcher.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { call, hmac, idle, recordOf, text } from './samples.ts';
import { toRecordFindingJson } from '../../../src/record/verification-finding.ts';

/* Logs of Vault 2 that real servers take too long to write: hours apart, of peers whose clocks differ, with parts missing. */

const PATH = 'sys/rekey';
const reply = (body: string): Readonly<Record<string, unknown>> => ({
  http_raw_body: hmac(body),
  http_status_code: 200,
});
const start = (seconds: number, nonce: string): readonly AuditEntry[] =>
  call(seconds, `${PATH}/init`, { response: reply(`reply ${nonce}`) });
const share = (seconds: number): readonly AuditEntry[] =>
  call(seconds, `${PATH}/update`, { response: reply(`share ${seconds}`) });

function rotation(nonce: string, withReply = true): readonly RecordEvent[] {
  const common = { peer: 'peer-1', expected: {} };
  return [
    { event: 'request', request: `PUT ${PATH}/init`, actual: { started: true, nonce }, ...common },
    { event: 'share.accepted', x: '01', request: `PUT ${PATH}/update`, actual: {}, nonce, ...common },
    { event: 'audit.hashes', nonce, hashes: { main: hmac(nonce) } },
    ...(withReply
      ? [{ event: 'audit.hashes', nonce, of: 'reply', hashes: { main: hmac(`reply ${nonce}`) } } as const]
      : []),
  ];
}

/** The findings that are neither `ok` nor a note. */
async function problems(
  events: readonly RecordEvent[],
  ...logs: readonly (readonly AuditEntry[])[]
): Promise<string[]> {
  const folder = await temporaryFolder();
  const files = logs.map((_, index) => join(folder, `${index}.log`));
  for (const [index, log] of logs.entries()) await writeFile(files[index] ?? '', text(log));
  const others = (): Promise<[]> => Promise.resolve([]);
  const { findings } = await verifyAgainstAuditLogs({
    lines: recordOf('own', 0, ...events),
    logs: files.map(openAuditLog),
    others,
  });
  return findings
    .map(toRecordFindingJson)
    .flatMap(({ outcome, text: said }) => (outcome === 'ok' ? [] : [`${outcome}: ${said}`]));
}

describe('a record and the log of Vault 2', () => {
  it('agree by the reply to the start, also across rotated files in any order', async () => {
    expect(await problems(rotation('n1'), [...start(1, 'n1'), ...share(2)])).toEqual([]);
    expect(await problems(rotation('n1'), share(2), start(1, 'n1'))).toEqual([]);
  });

  it('do not agree where another operation has the same times', async () => {
    expect(await problems(rotation('n1'), [...start(1, 'n2'), ...share(2)])).toEqual(
      expect.arrayContaining([
        expect.stringMatching(/^fail: missing from the logs: PUT sys\/rekey\/init/),
        expect.stringMatching(/^fail: operation without a ceremony record: .* 2 requests, result not logged$/),
      ]),
    );
  });

  it('do not agree where the log has no rotation at all', async () => {
    expect(await problems(rotation('n1'), [...idle(0), ...idle(5)])).toContainEqual(
      expect.stringMatching(/^fail: missing from the logs: PUT sys\/rekey\/update/),
    );
  });

  it("keep a share with the start in its own log, whatever another peer's clock says", async () => {
    const found = await problems(rotation('n1'), [...start(1, 'n1'), ...share(3)], start(2, 'n2'));
    expect(found).toEqual([
      expect.stringMatching(/^fail: operation without a ceremony record: .* 1 request, not completed$/),
    ]);
  });

  it('do not take a share from after the ceremony for one of its own', async () => {
    expect(await problems(rotation('n1'), [...start(1, 'n1'), ...share(2), ...share(5000)])).toEqual([
      expect.stringMatching(/^fail: operation without a ceremony record/),
    ]);
  });

  it('match by time only, which is said, where an earlier quorate wrote the record', async () => {
    const found = await problems(rotation('n1', false), [...start(1, 'n1'), ...share(2)]);
    expect(found.filter((one) => !one.startsWith('note'))).toEqual([
      expect.stringMatching(/^unchecked: 2 requests .* by path and time only/),
    ]);
  });
});

it('reads the nonce from a device that logs raw replies', () => {
  const [, entry] = call(1, `${PATH}/update`, { response: { http_raw_body: '{"nonce":"n1","complete":true}\n' } });
  expect(parseAuditedRequest(entry!)).toMatchObject({ nonces: ['n1'], completed: true, opaque: false });
});

it('assigns a share to its start after a restart of the watch, and none after a cancellation', () => {
  const starts: unknown[] = [];
  const watch = (entries: readonly AuditEntry[], memory?: WatcherState): WatcherState => {
    const isRecorded = (_: unknown, entry: AuditEntry): boolean => starts.push(entry.operationStart) > 0;
    const watcher = new AuditLogWatcher({ rules: createWatchRules(), isRecorded, tell: () => undefined }, memory);
    for (const entry of entries.filter(({ type }) => type === 'response')) {
      watcher.see({ entry, at: Date.parse(entry.time) }, { log: 'audit.log' });
    }
    return JSON.parse(JSON.stringify(watcher.save())) as WatcherState;
  };
  const cancel = call(3, `${PATH}/init`).map((one) => ({ ...one, request: { ...one.request, operation: 'delete' } }));
  watch([...share(2), ...cancel, ...share(4)], watch(start(1, 'n1')));
  expect(starts).toEqual([undefined, [hmac('reply n1')], undefined, undefined]);
});
