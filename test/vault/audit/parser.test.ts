import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AuditLogParser, type LogLineCounts } from '../../../src/vault/audit/parser.ts';
import { WRAPPERS } from './wrappers.ts';

const SEED = 29;
const TIME = '2026-12-24T08:00:00Z';
const auth = { accessor: `hmac-sha256:${'a'.repeat(64)}` };

/** With the fields in the order of OpenBao, or of Vault 2. */
function entry(id: string, { padding = 0, isVault = false } = {}): string {
  const request = { id, operation: 'read', path: 'kv/data/a', data: { ['k'.repeat(padding)]: 1 } };
  const [time, type] = [TIME, 'response'];
  return JSON.stringify(isVault ? { auth, request, time, type } : { time, type, auth, request });
}

const SERVER_OUTPUT = [
  "Couldn't start vault with IPC_LOCK. Disabling IPC_LOCK",
  '==> OpenBao server configuration:',
  '',
  '              Listener 1: tcp (addr: "127.0.0.1:8200", cluster address: "127.0.0.1:8201")',
  '2026-12-24T08:00:00.000Z [WARN]  core: request failed: error="{\\"type\\":\\"request\\"}" config={"a":1}',
  '  | 1 error occurred:',
  '{"@level":"info","@message":"vault is unsealed","@module":"core","@timestamp":"2026-12-24T08:00:00Z"}',
];

function parse(text: string | Buffer, chunkBytes = Infinity): { ids: string[]; counts: LogLineCounts } {
  const [parser, bytes] = [new AuditLogParser(), Buffer.from(text)];
  const found = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) found.push(...parser.push(bytes.subarray(at, at + chunkBytes)));
  found.push(...parser.end());
  const { counts } = parser;
  expect(counts.evaluated + counts.ignored + counts.unreadable).toBe(counts.lines);
  return { ids: found.map(({ entry: { request } }) => request.id ?? ''), counts };
}

const join = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');

describe.each(Object.entries(WRAPPERS))('output stored by %s', (_name, wrap) => {
  it('yields every entry between the lines of the server', () => {
    const entries = [entry('1'), entry('2', { padding: 60_000 }), `@cee: {x} ${entry('3', { isVault: true })}`];
    const text = join([...SERVER_OUTPUT, ...entries, ...SERVER_OUTPUT, entry('4')].map(wrap));
    for (const chunkBytes of [Infinity, 997]) {
      expect(parse(text, chunkBytes)).toMatchObject({
        ids: ['1', '2', '3', '4'],
        counts: { unreadable: 0, isOfServer: false },
      });
    }
  });

  it('has an unreadable line wherever an entry is cut or split', () => {
    const cut = fc.record({ at: fc.integer({ min: 2, max: entry('2').length - 1 }), isVault: fc.boolean() });
    fc.assert(
      fc.property(cut, ({ at, isVault }) => {
        const whole = entry('2', { isVault });
        const [head, tail] = [whole.slice(0, at), whole.slice(at)];
        for (const damaged of [[head], [head, tail], [`${head}${entry('3')}`]]) {
          const { ids, counts } = parse(join([...SERVER_OUTPUT, entry('1'), ...damaged, entry('4')].map(wrap)));
          expect(counts.unreadable).toBeGreaterThan(0);
          expect(ids).toEqual(expect.arrayContaining(['1', '4']));
        }
      }),
      { seed: SEED, numRuns: 60 },
    );
  });
});

describe('a line', () => {
  const syslog = WRAPPERS['syslog']!;

  it.each([
    ['JSONx', '<json:object name="request"><json:string name="path">sys/seal</json:string></json:object>'],
    ['base64', syslog(Buffer.from(entry('2', { padding: 200 })).toString('base64'))],
    ['base64 in JSON', JSON.stringify({ data: Buffer.from(entry('2')).toString('base64') })],
    ['CSV', `2026-12-24T08:00:00Z,"${entry('2').replaceAll('"', '""')}"`],
    ['an unknown wrapper', JSON.stringify({ result: { _raw: entry('2') } })],
    ['a wrapper with the entry in another field', `{"message":"audit","json":${entry('2')}}`],
    ['a long message that journalctl left out', '{"MESSAGE":null}'],
    ['a message that journalctl hid', 'Dec 24 08:00:00 vault-1 bao[71]: [4.1K blob data]'],
    [
      'a notice of lost messages',
      'Dec 24 08:00:00 vault-1 systemd-journald[3]: Suppressed 9 messages from bao.service',
    ],
    ['zero bytes, as after a crash', '\0'.repeat(40)],
    ['an entry without a valid time', entry('2').replace(TIME, 'noon')],
  ])('is unreadable with %s', (_name, line) => {
    const { counts } = parse(join([SERVER_OUTPUT[1]!, entry('1'), line]));
    expect(counts).toMatchObject({ evaluated: 1, unreadable: 1, firstUnreadable: 3 });
  });

  it('of plain text is damage in a file that has only entries', () => {
    expect(parse(join([entry('1'), 'garbage', '{}', '', entry('2')])).counts).toMatchObject({
      ignored: 1,
      unreadable: 2,
    });
  });

  it('of another program is ignored behind a prefix of syslog', () => {
    const others = ['-- Boot 0123 --', syslog('Started OpenBao.'), syslog('{"level":"info","msg":"pulled"}')];
    expect(parse(join([...others, syslog(entry('1'))])).counts).toMatchObject({ ignored: 3, unreadable: 0 });
  });

  it('is unreadable if the input ends inside it', () => {
    expect(parse(`${entry('1')}\n{"time":"20`).counts).toMatchObject({ lines: 2, unreadable: 1 });
    expect(parse(`${entry('1')}\n${TIME} stdout P {"time":"20\n`).counts).toMatchObject({ lines: 2, unreadable: 1 });
  });

  it('is joined from its parts although the other stream writes in between', () => {
    const [first, second] = WRAPPERS['CRI']!(entry('1', { padding: 9000 })).split('\n');
    const parser = new AuditLogParser();
    const begun = Buffer.from(join([first!, `${TIME} stderr F ${SERVER_OUTPUT[1]!}`]));
    expect([parser.push(begun), parser.pendingBytes]).toEqual([[], begun.length]);
    expect([parser.push(Buffer.from(join([second!]))).length, parser.pendingBytes]).toEqual([1, 0]);
  });

  it('is unreadable above 64 MiB', () => {
    const { ids, counts } = parse(join([entry('1', { padding: 65 << 20 }), entry('2')]), 1 << 20);
    expect([ids, counts.unreadable]).toEqual([['2'], 1]);
  });

  it('is counted once, whatever it contains', () => {
    const piece = fc.oneof(
      fc.string(),
      fc.constantFrom('\n', '\0', 'ü😀', '{"', '"}', `${TIME} stdout P `, '{"log":"', entry('1'), ...SERVER_OUTPUT),
    );
    fc.assert(
      fc.property(fc.array(piece), fc.integer({ min: 1, max: 300 }), (pieces, chunkBytes) => {
        expect(parse(pieces.join(''), chunkBytes)).toEqual(parse(pieces.join('')));
      }),
      { seed: SEED, numRuns: 500 },
    );
  });
});

describe('a server log', () => {
  const nonce = '911275af-a9d6-5d0d-5ccb-52a4bcbb8b02';

  it.each([
    `2026-12-24T01:20:37.811+0100 [INFO]  core: rekey initialized: nonce=${nonce} shares=3 threshold=2`,
    `{"@level":"info","@message":"rekey initialized","@module":"core","@timestamp":"2026-12-24T00:20:37.811000Z","nonce":"${nonce}"}`,
  ])('yields the rekey that Vault writes into no audit log: %s', (line) => {
    for (const wrap of Object.values(WRAPPERS)) {
      const parser = new AuditLogParser();
      const found = parser.push(Buffer.from(join([...SERVER_OUTPUT, line].map(wrap))));
      expect(found.map(({ at, entry: { request } }) => [at, request.data?.['nonce']])).toEqual([
        [Date.UTC(2026, 11, 24, 0, 20, 37, 811), nonce],
      ]);
      expect(parser.counts).toMatchObject({ unreadable: 0, isOfServer: true });
    }
  });
});
