import { execFileSync, spawnSync } from 'node:child_process';
import { Readable } from 'node:stream';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  describeAuditLogGaps,
  type AuditLogInput,
  openAuditLog,
  readAuditLogs,
} from '../../../src/vault/audit/read.ts';
import { codeOf } from '../../support/errors.ts';

const line = (second: number, path = 'kv/data/a'): string => {
  const time = new Date(Date.UTC(2026, 11, 24, 0, 0, second)).toISOString();
  return `${JSON.stringify({ time, type: 'response', request: { id: second.toString(), operation: 'read', path } })}\n`;
};

const log = (name: string, ...chunks: readonly (string | Buffer)[]): AuditLogInput => ({
  name,
  stream: Readable.from(chunks.map((chunk) => Buffer.from(chunk))),
});

async function readIds(...logs: readonly AuditLogInput[]): Promise<string> {
  const ids: string[] = [];
  await readAuditLogs(logs, ({ entry }, name) => ids.push(`${name}${entry.request.id}`));
  return ids.join(' ');
}

const eachByte = (bytes: Buffer): Buffer[] => [...bytes].map((byte) => Buffer.from([byte]));
const TEXT = line(1, 'kv/data/ü') + line(2) + line(3).trimEnd();

afterEach(() => {
  vi.unstubAllEnvs();
});

describe('logs', () => {
  it('are merged by time', async () => {
    const a = log('a', line(1) + line(2), line(5) + line(6));
    const b = log('b', line(0), line(3) + line(4), line(6) + line(9));
    expect(await readIds(a, b, log('c'))).toBe('b0 a1 a2 b3 b4 a5 a6 b6 b9');
  });

  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
  ])('are read as %s, in chunks of any size', async (_name, bytes) => {
    expect(await readIds(log('a', ...eachByte(bytes)))).toBe('a1 a2 a3');
  });

  it('report their time span and the first unreadable line', async () => {
    const [summary] = await readAuditLogs([log('a', `${line(2)}garbage\n${line(1)}`)], () => undefined);
    expect(summary).toMatchObject({ lines: 3, from: '2026-12-24T00:00:01.000Z', to: '2026-12-24T00:00:02.000Z' });
    expect(describeAuditLogGaps(summary!)).toEqual(['a: 1 line was not understood (first: line 2)']);
  });

  it('fail if a file or its decompressor is missing', async () => {
    expect(await codeOf(readIds(openAuditLog('/nowhere/audit.log')))).toBe('file-missing');
    expect(await codeOf(readIds(openAuditLog(import.meta.dirname)))).toBe('file-invalid');
    vi.stubEnv('PATH', '/nowhere');
    expect(await codeOf(readIds(log('z', Buffer.from('fd377a585a000004', 'hex'))))).toBe('program-missing');
  });
});

describe.for(['gzip', 'zstd', 'xz', 'bzip2'])('a log compressed by %s', (program) => {
  const isMissing = spawnSync(program, ['--help']).error !== undefined;
  const compress = (input: string): Buffer => execFileSync(program, ['-c'], { input });

  it.skipIf(isMissing)('is read, also when archives were concatenated', async () => {
    expect(await readIds(log('z', ...eachByte(compress(line(0))), compress(TEXT)))).toBe('z0 z1 z2 z3');
  });

  it.skipIf(isMissing).each([['\0'], [line(2)]])('has a gap if %j and more follow it', async (between) => {
    const chunks = [compress(line(1)), Buffer.from(between), compress(line(3))];
    for (const input of [chunks, [Buffer.concat(chunks)]]) {
      const [summary] = await readAuditLogs([log('z', ...input)], () => undefined);
      expect(summary?.isTruncated).toBe(true);
    }
  });

  it.skipIf(isMissing)('has a gap if it is truncated', async () => {
    const [summary] = await readAuditLogs([log('z', compress(line(1).repeat(1000)).subarray(0, -6))], () => undefined);
    expect(summary?.isTruncated).toBe(true);
  });
});
