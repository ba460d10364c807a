import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { format, inspect } from 'node:util';
import { afterAll, describe, expect, it } from 'vitest';
import { type Handover, type NewShare, NodeError, readHandover, writeShare } from '../../../src/wallet/library/node.ts';
import { openTerminal } from '../../support/terminal.ts';
import { runProgram } from './run-program.ts';

const LIBRARY = new URL('../../../src/wallet/library/node.ts', import.meta.url).href;
const SHARE = Buffer.from('canary-share-of-thirty-two-bytes');
const ENCODED = SHARE.toString('base64');
const LARGEST_INDEX = 2n ** 256n - 1n;
const ENTRY = {
  epoch: 2,
  scheme: 'feldman-ed25519',
  threshold: 2,
  index: 1,
  commitment: ['aa', 'bb'],
  run: 'run-2',
  indexes: { north: 1, south: LARGEST_INDEX.toString() },
  challenge: '0f'.repeat(32),
  share: ENCODED,
};
const DOCUMENT = {
  wallet: 'treasury',
  node: 'north',
  shares: [ENTRY, { ...ENTRY, epoch: 1, run: undefined }],
  tls: { node: 'canary-key', peers: 'roots' },
};

const folder = mkdtempSync(join(tmpdir(), 'quorate-library-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

function read(document: object | string): Handover {
  const file = join(folder, 'handover.json');
  writeFileSync(file, typeof document === 'string' ? document : JSON.stringify(document));
  return readHandover(file);
}

function catchError(work: () => unknown): NodeError {
  try {
    work();
  } catch (error) {
    if (error instanceof NodeError) return error;
    throw error;
  }
  throw new Error('nothing was thrown');
}

function scriptArgv(script: string): string[] {
  const imports = `import fs from 'node:fs'; import { readHandover, writeShare } from '${LIBRARY}';`;
  return [process.execPath, '--input-type=module', '--eval', `${imports} ${script}`];
}

const withEntry = (changes: object): object => ({ ...DOCUMENT, shares: [{ ...ENTRY, ...changes }] });

describe('readHandover', () => {
  it('returns typed values, the committed epoch first', () => {
    const { wallet, node, current, shares, tls } = read(DOCUMENT);
    expect([wallet, node, tls?.node, tls?.peers]).toEqual(['treasury', 'north', 'canary-key', 'roots']);
    expect(current).toBe(shares[0]);
    expect({ ...current, share: current.share }).toEqual({
      ...ENTRY,
      index: 1n,
      indexes: { north: 1n, south: LARGEST_INDEX },
      challenge: new Uint8Array(32).fill(15),
      share: Uint8Array.from(SHARE),
    });
    expect(shares[1]).toMatchObject({ epoch: 1, run: undefined });
  });

  it('accepts index 0, no commitment, no TLS, and the keys of later versions', () => {
    const handover = read({ ...withEntry({ index: 0, commitment: [], later: 1 }), tls: undefined, later: {} });
    expect(handover).toMatchObject({ current: { index: 0n, commitment: [] }, tls: undefined });
  });

  it('returns the chain code', () => {
    expect(read(withEntry({ chainCode: 'c0'.repeat(32) })).current.chainCode).toBe('c0'.repeat(32));
  });

  it.each([1, 2, 3, 4 * 1024 * 1024])('decodes a share of %i bytes into dedicated memory', (size) => {
    const share = randomBytes(size);
    const { current } = read(withEntry({ share: share.toString('base64') }));
    expect(share.equals(current.share)).toBe(true);
    expect(current.share.buffer.byteLength).toBe(size);
  });

  it('shows no secret when the result is printed, serialised or copied', () => {
    const handover = read(DOCUMENT);
    for (const value of [handover, handover.current, handover.tls, { ...handover }]) {
      const output = [
        JSON.stringify(value),
        format('%s %o %O %j', value, value, value, value),
        inspect(value, { depth: null, showHidden: true, getters: true }),
        inspect(value, { depth: null, showHidden: true, customInspect: false }),
        inspect(structuredClone({ ...handover.current, ...handover.tls })),
      ].join('');
      expect(output).toContain('[redacted]');
      // The share as text, base64, hexadecimal and a list of bytes.
      expect(output).not.toMatch(/canary|Y2FuYXJ5|63 ?61 ?6e|99,\s+97,\s+110|"0":99/);
    }
    expect(JSON.parse(JSON.stringify(handover))).toMatchObject({ current: { index: '1', challenge: ENTRY.challenge } });
  });

  it('wipes all shares, and refuses to return a wiped secret', () => {
    const { shares, current, tls, wipe } = read(DOCUMENT);
    const bytes = shares.map(({ share }) => share);
    wipe();
    wipe();
    expect(bytes).toEqual([new Uint8Array(32), new Uint8Array(32)]);
    expect(catchError(() => current.share).code).toBe('handover-wiped');
    expect(catchError(() => tls?.node).code).toBe('handover-wiped');
  });

  it('recognises the handover of an older quorate', () => {
    const error = catchError(() => read({ ...DOCUMENT, shares: [{ epoch: 1, share: ENCODED }] }));
    expect(error).toMatchObject({ code: 'handover-outdated', hint: 'Upgrade quorate on this node.' });
  });

  it.each<[string, object | string]>([
    ['an empty file', ''],
    ['a truncated file', JSON.stringify(DOCUMENT).slice(0, -9)],
    ['a bare share', 'canary'],
    ['null', 'null'],
    ['no share', { ...DOCUMENT, shares: [] }],
    ['invalid base64', withEntry({ share: 'canary!!' })],
    ['truncated base64', withEntry({ share: 'canary' })],
    ['an inexact index', withEntry({ index: 2 ** 53 })],
    ['a negative index', withEntry({ index: -1 })],
    ['too large an index', withEntry({ index: (LARGEST_INDEX + 1n).toString() })],
    ["a peer's invalid index", withEntry({ indexes: { canary: 'canary' } })],
    ['an invalid commitment', withEntry({ commitment: ['canary'] })],
    ['a short chain code', withEntry({ chainCode: '00' })],
    ['a short challenge', withEntry({ challenge: '00' })],
    ['incomplete TLS data', { ...DOCUMENT, tls: { node: 'canary' } }],
  ])('rejects %s without quoting it', (_name, document) => {
    const error = catchError(() => read(document));
    expect(error.code).toBe('handover-invalid');
    expect(inspect(error, { showHidden: true })).not.toMatch(/canary|Y2FuYXJ5/);
  });

  it('does not quote the name of a missing file', () => {
    const error = catchError(() => readHandover(join(folder, 'canary')));
    expect(error).toMatchObject({
      code: 'handover-missing',
      message: 'cannot read the key share file from quorate node boot (ENOENT)',
    });
  });

  it('reads descriptor 3 from its start, closes it, and does not read it again', async () => {
    const script = `
      const code = (work) => { try { work(); } catch (error) { return error.code; } };
      fs.readSync(3, Buffer.alloc(5));
      const { node } = readHandover();
      console.log(node, code(() => fs.fstatSync(3)), fs.openSync(process.execPath), code(readHandover));
      fs.fstatSync(3);`;
    const result = await runProgram(scriptArgv(script), DOCUMENT);
    expect(result).toMatchObject({ status: 0, stdout: 'north EBADF 3 handover-missing\n' });
  });

  it('explains that the program was not started by node boot', async () => {
    const { stderr } = await runProgram(scriptArgv('readHandover()'));
    expect(stderr).toContain("code: 'handover-missing'");
    expect(stderr).toMatch(/NodeError: .*not started by quorate node boot/);
  });

  it("leaves Node's own descriptor open when only the variable was inherited", async () => {
    const script = `process.env.QUORATE_SHARES_FD = '3';
      try { readHandover(); } catch ({ code }) { console.log(code); }
      fs.fstatSync(3);`;
    expect(await runProgram(scriptArgv(script))).toMatchObject({ status: 0, stdout: 'handover-missing\n' });
  });
});

describe('writeShare', () => {
  const FIELDS = { scheme: 'dkls23', index: 0, commitment: ['02ab'], run: 'a.B_1:-' };
  const writeScript = (changes: string): string => `writeShare({ ...${JSON.stringify(FIELDS)}, ${changes} });`;
  const LARGEST_SHARE = 'share: new Uint8Array(4 * 1024 * 1024).fill(7)';

  it('writes the document, with a large index as a decimal string', async () => {
    const script = ['index: 65535n', "index: 65536, epoch: 3, chainCode: 'c0'.repeat(32)"]
      .map((changes) => writeScript(`${changes}, share: Buffer.from('-abc-').subarray(1, 4)`))
      .join('');
    const { stdout } = await runProgram(scriptArgv(script));
    expect(stdout.split('\n', 2).map((line): unknown => JSON.parse(line))).toEqual([
      { ...FIELDS, index: 65535, share: 'YWJj' },
      { ...FIELDS, index: '65536', epoch: 3, chainCode: 'c0'.repeat(32), share: 'YWJj' },
    ]);
  });

  it('writes 4 MiB completely into a slow, non-blocking pipe, even if the program exits at once', async () => {
    const argv = scriptArgv(`process.stdout; ${writeScript(LARGEST_SHARE)} process.exit();`);
    const { stdout } = await runProgram(['sh', '-c', '"$@" | { sleep 1; cat; }', 'sh', ...argv]);
    const { share } = JSON.parse(stdout) as { share: string };
    expect(Buffer.from(share, 'base64').equals(Buffer.alloc(4 * 1024 * 1024, 7))).toBe(true);
  });

  it('fails when the reader has exited', async () => {
    const { stderr } = await runProgram(['sh', '-c', '"$@" | true', 'sh', ...scriptArgv(writeScript(LARGEST_SHARE))]);
    expect(stderr).toContain("code: 'output-failed'");
    expect(stderr).toMatch(/NodeError: .*\(EPIPE\)/);
  });

  it('refuses a terminal', async () => {
    const [program = '', ...args] = scriptArgv(writeScript("share: Buffer.from('canary')"));
    const terminal = openTerminal(program, args);
    expect((await terminal.exit).code).toBe(1);
    expect(terminal.screen()).toContain('NodeError: refusing to write a key share to a terminal');
    expect(terminal.screen()).not.toContain('Y2FuYXJ5');
  });

  it.each<[keyof NewShare, unknown]>([
    ['scheme', ''],
    ['index', -1],
    ['index', 1.5],
    ['index', LARGEST_INDEX + 1n],
    ['commitment', []],
    ['commitment', ['canary']],
    ['run', 'canary run'],
    ['run', undefined],
    ['epoch', 0],
    ['chainCode', 'c0'.repeat(31)],
    ['share', 'canary'],
    ['share', new Uint8Array()],
    ['share', new Uint8Array(4 * 1024 * 1024 + 1)],
  ])('rejects an invalid %s (case %#)', (key, value) => {
    const error = catchError(() => {
      writeShare({ ...FIELDS, share: SHARE, [key]: value });
    });
    expect(error).toMatchObject({ code: 'share-invalid', message: `cannot write the share: "${key}" is invalid` });
  });
});
