// Servers: openbao (the descriptor does not depend on the server)
import { beforeAll, expect, it } from 'vitest';
import { quorate } from '../../support/quorate.ts';
import { succeed, walletFactory } from '../../support/wallet-fixture.ts';
import { createKeyringNode, NORTH_KEYRING } from '../programs/keyring-node.ts';

const LIBRARY = new URL('../../../dist/node/node.js', import.meta.url).href;
/** Prints the descriptors of the process $1 that lead to the file of the handover. */
const LIST = `for fd in /proc/$1/fd/*; do
  case $(readlink "$fd") in */quorate-*' (deleted)') printf '%s ' "\${fd##*/}" ;; esac
done`;

const createWallet = walletFactory();
const boots = new Map<string, { readonly cwd: string; readonly args: readonly string[] }>();

beforeAll(async () => {
  const [wallet, { folder }] = await Promise.all([createWallet(), createKeyringNode()]);
  await wallet.commit();
  boots.set('a wallet', { cwd: wallet.folder, args: [wallet.name, '--node', 'north', '--home', 'north'] });
  boots.set('a keyring', { cwd: folder, args: NORTH_KEYRING });
  boots.set('a raw key', { cwd: folder, args: [...NORTH_KEYRING, '--key-version', '1'] });
});

async function boot(handover: string, ...program: readonly string[]): Promise<string> {
  const { cwd, args } = boots.get(handover)!;
  const running = quorate(['node', 'boot', ...args, '--exec', '--', ...program], { cwd, launcher: true });
  return (await succeed(running)).stdout;
}

/** A program that reports its own descriptors and those of a child, before and after `statement`. */
function probe(statement: string): string[] {
  const script = `
    import { execFileSync } from 'node:child_process';
    import { readHandover, readKeyring } from '${LIBRARY}';
    const run = (script) => execFileSync('sh', ['-c', script], { stdio: ['inherit', 'pipe', 'inherit'] }).toString().trim();
    const list = (pid) => run('set -- ' + pid + '; ' + ${JSON.stringify(LIST)});
    const observe = () => ({ own: list(process.pid), child: list('$$'), variable: run('echo $QUORATE_SHARES_FD') });
    const before = observe();
    let code = 'none';
    try { ${statement}; } catch (error) { code = error.code; }
    console.log(JSON.stringify({ before, code, after: observe() }));`;
  return [process.execPath, '--input-type=module', '--eval', script];
}

it.each(['a wallet', 'a keyring', 'a raw key'])('passes %s on descriptor 3 alone', async (handover) => {
  // Not a Node program, which would hide inherited descriptors from its children.
  expect(await boot(handover, 'sh', '-c', `set -- $$; ${LIST}`)).toBe('3 ');
});

it.each([
  ['readHandover()', 'a wallet', 'none'],
  ['readKeyring()', 'a keyring', 'none'],
  ['readHandover()', 'a keyring', 'handover-invalid'],
  ['readKeyring()', 'a wallet', 'keyring-missing'],
  ['readHandover()', 'a raw key', 'handover-invalid'],
  ['readKeyring()', 'a raw key', 'handover-invalid'],
])('leaves no descriptor after %s with %s (error: %s)', async (statement, handover, code) => {
  expect(JSON.parse(await boot(handover, ...probe(statement)))).toEqual({
    before: { own: '3', child: '', variable: '3' },
    code,
    after: { own: '', child: '', variable: '' },
  });
});

it('closes a descriptor that it cannot read', async () => {
  const output = await boot('a wallet', 'sh', '-c', 'exec "$@" 3>>/proc/self/fd/3', 'sh', ...probe('readHandover()'));
  expect(JSON.parse(output)).toMatchObject({ before: { own: '3' }, code: 'handover-missing', after: { own: '' } });
});

it.each(['delete process.env.QUORATE_SHARES_FD; readHandover()', "readHandover('missing.json')"])(
  'passes no descriptor to a child when the library never sees it: %s',
  async (statement) => {
    const result: unknown = JSON.parse(await boot('a wallet', ...probe(statement)));
    expect(result).toMatchObject({ code: 'handover-missing', after: { own: '3', child: '' } });
  },
);

it("cannot close a wrapper script's copy, which the manual's `3<&-` and `exec` keep from other programs", async () => {
  const listChild = `sh -c 'set -- $$; eval "$0"' "$0"`;
  const script = `"$@" >/dev/null; ${listChild}; echo; ${listChild} 3<&-; echo; exec "$@"`;
  const [leaked, closed, last = ''] = (
    await boot('a wallet', 'sh', '-c', script, LIST, ...probe('readHandover()'))
  ).split('\n');
  expect([leaked, closed]).toEqual(['3 ', '']);
  expect(JSON.parse(last)).toMatchObject({ code: 'none', after: { own: '', child: '' } });
});
