// Servers: none
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { SECRET_INPUTS } from '../../action/inputs.ts';
import { ACTION } from './metadata.ts';
import { Job } from './runner.ts';
import { createQuorateFolder } from './stand-in.ts';

const HOSTILE = [
  `$(touch pwned)\`touch pwned\`"; touch pwned; '; touch pwned; " * ~ $HOME \${{ github.token }}`,
  'x\ntouch pwned\n--keep-token\n',
  '--help',
  'x,file=/etc/passwd',
];
/** Inputs that become options as they are. The action checks the others, and may refuse them. */
const FREE = ['address', 'ca', 'database-ca', 'login', 'mount', 'target', 'preset', 'env', 'idempotency-key', 'output'];
const FREE_WITH_EXEC = [
  ...SECRET_INPUTS.filter((name) => name !== 'kubernetes'),
  ...['token-ttl', 'revoke-timeout', 'file'],
];
const CHECKED = Object.keys(ACTION.inputs).filter((name) => !['run', ...FREE, ...FREE_WITH_EXEC].includes(name));

/** Options in one argument each; anything may follow the `=`. */
const VALUE_OPTIONS = [...FREE, ...FREE_WITH_EXEC, 'kubernetes', 'on-expiry', 'receipt', 'format'];
const OPTION = new RegExp(`^--(?:(?:${VALUE_OPTIONS.join('|')})=[^]*|mask|prove|pristine)$`);

type Given = Readonly<Record<string, string>>;

const COMMON = { 'address': 'https://vault.example:8200', 'audience': 'https://vault.example', 'login-role': 'ci' };
const [SCRIPT, REVOKE] = [{ run: 'true' }, { revoke: 'database/creds/read/x' }];

const CASES: readonly { readonly inputs: readonly string[]; readonly modes: readonly Given[] }[] = [
  { inputs: FREE, modes: [SCRIPT, {}, { format: 'url' }, REVOKE] },
  { inputs: FREE_WITH_EXEC, modes: [SCRIPT, {}] },
  ...CHECKED.map((name) => ({ inputs: [name], modes: [SCRIPT, {}, REVOKE, { kv: 'secret/app' }] })),
];

describe('hostile inputs', () => {
  it.each(CASES)('are one argument, or refused, in $inputs', async ({ inputs, modes }) => {
    const path = await createQuorateFolder('printf "%s\\0" "$@" > "$KEEP"');
    const job = new Job({ cwd: path, path });
    for (const [index, value] of HOSTILE.entries()) {
      for (const [mode, more] of modes.entries()) {
        const KEEP = join(path, `arguments-${index}-${mode}`);
        const hostile = Object.fromEntries(inputs.map((name) => [name, value]));
        const given: Given = { ...COMMON, role: 'read', ...more, ...hostile };
        const { status, log } = await job.use(given, { env: { KEEP } });
        expect(existsSync(join(path, 'pwned'))).toBe(false);
        if (!existsSync(KEEP)) {
          expect([status, inputs.length], log).toEqual([1, 1]);
          expect(log).toMatch(/^::error::/m);
          continue;
        }
        const args = readFileSync(KEEP, 'utf8').split('\0').slice(0, -1);
        const own = args.slice(args[0] === 'db' ? 3 : 1, args.includes('--') ? args.indexOf('--') : undefined);
        for (const argument of own) expect(argument).toMatch(OPTION);
        if (args[0] !== 'db') continue;
        expect(args[2]).toBe(given['revoke'] ?? given['role']);
        expect(args[2]).not.toMatch(/^-/);
      }
    }
  });
});
