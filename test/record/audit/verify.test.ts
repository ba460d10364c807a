import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { summariseRecordForAudit } from '../../../src/record/audit/requests-in-ceremony-record.ts';
import {
  type AuditVerificationOptions,
  type AuditVerificationResult,
  verifyAgainstAuditLogs,
} from '../../../src/record/audit/verify.ts';
import { openAuditLog } from '../../../src/vault/audit/read.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import { call, hmac, idle, loggedToken, recordOf, rootToken, text } from './samples.ts';
import { toRecordFindingJson } from '../../../src/record/verification-finding.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-logs-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

let files = 0;
function write(content: string | Uint8Array): string {
  const file = join(folder, `audit-${(files += 1)}.log`);
  writeFileSync(file, content);
  return file;
}

const record = recordOf('ours', 0, ...rootToken('n1'));
const around = (...entries: readonly AuditEntry[]): string => text([...idle(-600), ...entries, ...idle(600)]);

async function compare(
  logs: readonly (string | Uint8Array)[],
  options: Partial<AuditVerificationOptions> = {},
): Promise<AuditVerificationResult & { readonly wrong: readonly string[] }> {
  const others = (): Promise<[]> => Promise.resolve([]);
  const result = await verifyAgainstAuditLogs({
    lines: record,
    logs: logs.map(write).map(openAuditLog),
    others,
    ...options,
  });
  const wrong = result.findings
    .map(toRecordFindingJson)
    .flatMap(({ outcome, text: said }) =>
      outcome === 'fail' || outcome === 'unchecked' ? [`${outcome}: ${said}`] : [],
    );
  return { ...result, wrong };
}

describe('a record and the audit logs', () => {
  it('agree when all calls are there, by the HMAC of their nonce', async () => {
    const { wrong, audit } = await compare([around(...loggedToken(1, 'n1'))]);
    expect(wrong).toEqual([]);
    expect(audit.calls.map(({ state }) => state)).toEqual(['found', 'found']);
  });

  it('agree in rotated and compressed logs, behind what syslog writes', async () => {
    const lines = around(...loggedToken(1, 'n1'))
      .trimEnd()
      .split('\n');
    const older = gzipSync(`${lines.slice(0, 3).join('\n')}\n`);
    const newer = lines.slice(3).map((line) => `<13>Jan 12 10:00:01 vault-1 vault[4]: ${line}`);
    const { wrong } = await compare([`${newer.join('\n')}\n`, older]);
    expect(wrong).toEqual([]);
  });

  it('do not agree when a call is missing', async () => {
    const { wrong } = await compare([around(...loggedToken(1, 'n1').slice(0, 2))]);
    expect(wrong).toEqual([
      expect.stringMatching(/^fail: missing from the logs: PUT sys\/generate-root-token\/update/),
    ]);
  });

  it('do not agree when somebody else made a root token meanwhile, at the same second', async () => {
    const { wrong, audit } = await compare([around(...loggedToken(1, 'n1'), ...loggedToken(1, 'by hand'))]);
    expect(wrong).toEqual([
      expect.stringMatching(/^fail: operation without a ceremony record: generation of a root token/),
    ]);
    expect(audit.others).toMatchObject([
      { calls: 2, completed: true, who: 'approle (ceremony)', address: '10.0.0.9', meanwhile: true },
    ]);
  });

  it('judge other times by the records of other ceremonies, where there are any', async () => {
    const log = around(...loggedToken(1, 'n1'), ...loggedToken(300, 'n2'), ...loggedToken(400, 'by hand'));
    expect((await compare([log])).wrong).toEqual([]);
    const beside = summariseRecordForAudit(recordOf('theirs', 299, ...rootToken('n2')));
    const { wrong } = await compare([log], { others: () => Promise.resolve([beside]) });
    expect(wrong).toEqual([
      expect.stringMatching(
        /^unchecked: operation before or after this ceremony, with no matching record in the records folder/,
      ),
    ]);
  });

  it('know a call that two devices with salts of their own have, by its id', async () => {
    const ids = ['a', 'b'];
    const logs = [loggedToken(1, 'n1', '0', ids), loggedToken(1, 'n1', '1', ids)];
    expect((await compare(logs.map((entries) => around(...entries)))).wrong).toEqual([]);
  });

  it('take no notice of what was refused, only read, cancelled, or handed on by a standby', async () => {
    const nonce = hmac('other');
    const path = 'sys/rotate/root';
    const entries = [
      ...call(2, `${path}/init`, { error: 'permission denied' }),
      ...call(2, `${path}/update`, { request: { nonce }, error: 'cannot write to readonly storage' }),
      ...call(2, `${path}/init`).map((one) => ({ ...one, request: { ...one.request, operation: 'delete' } })),
      ...call(2, `${path}/init`, { response: { nonce } }).map((one) => ({
        ...one,
        request: { ...one.request, operation: 'read' },
      })),
    ];
    expect((await compare([around(...loggedToken(1, 'n1'), ...entries)])).wrong).toEqual([]);
  });

  it('explain a start whose answer was lost, as long as nobody gave a share to it', async () => {
    const starting = { event: 'operation.starting', operation: 'root-token' } as const;
    const lines = recordOf('ours', 0, starting, starting, ...rootToken('n1'));
    const token = loggedToken(3, 'n1');
    expect((await compare([around(...token, ...loggedToken(1, 'lost').slice(0, 2))], { lines })).wrong).toEqual([]);
    const { wrong } = await compare([around(...token, ...loggedToken(1, 'lost'))], { lines });
    expect(wrong).toEqual([expect.stringContaining('operation without a ceremony record')]);
  });

  it('find a seal, which has no answer', async () => {
    const [seal] = call(3, 'sys/seal');
    const { wrong } = await compare([around(...loggedToken(1, 'n1'), ...(seal === undefined ? [] : [seal]))]);
    expect(wrong).toEqual([expect.stringContaining('operation without a ceremony record: seal')]);
  });

  it('leave it open where a log begins too late, ends too early, has a gap, is damaged or no log', async () => {
    const token = loggedToken(1, 'n1');
    const late = await compare([text([...idle(200), ...idle(600)])]);
    expect(late.wrong.join()).toContain('the logs begin at 2027-01-12 10:03:20 UTC');
    const early = await compare([text([...idle(-600), ...idle(-100)])]);
    expect(early.wrong.join()).toContain('the logs end at 2027-01-12 09:58:20 UTC');
    const gap = await compare([text([...idle(-900), ...idle(-300)]), text([...token.slice(2), ...idle(600)])]);
    expect(gap.wrong.join()).toContain('check for a missing file');
    const packed = gzipSync(around(...token));
    expect((await compare([packed.subarray(0, packed.length - 20)])).wrong.join()).toContain('is corrupt or truncated');
    expect((await compare([`${around(...token)}{"time":"20`])).wrong).toEqual([
      expect.stringMatching(/^unchecked: .* 1 line cannot be read$/),
    ]);
    expect((await compare([around(...token), 'hello\n'])).wrong).toEqual([
      expect.stringMatching(/^unchecked: .* contains no audit log entries$/),
      expect.stringMatching(/^unchecked: .* 1 line cannot be read$/),
    ]);
    const broken = `${around(...token)}{"path":"sys/rotate/root/init"\n${text(idle(700))}`;
    expect((await compare([broken])).wrong).toEqual([expect.stringContaining('1 line cannot be read')]);
  });

  it('leave it open where the record has no HMACs, until a server tells them', async () => {
    const lines = recordOf('ours', 0, ...rootToken('n1', {}));
    const log = around(...loggedToken(1, 'n1'));
    const { wrong, audit } = await compare([log], { lines });
    expect(audit.calls.map(({ state }) => state)).toEqual(['unsure', 'unsure']);
    expect(wrong).toEqual([expect.stringMatching(/^unchecked: 2 requests cannot be attributed to this ceremony/)]);
    const asked: string[] = [];
    const ask: AuditVerificationOptions['ask'] = (nonce) => {
      asked.push(nonce);
      return Promise.resolve({ hashes: { main: hmac(nonce) } });
    };
    expect((await compare([log], { lines, ask })).wrong).toEqual([]);
    expect(asked).toEqual(['n1']);
  });
});
