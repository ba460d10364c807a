// Servers: none
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryFolder } from '../support/cluster.ts';
import { readAction, runAction } from './runner.ts';

/** Options in one word each; what follows `=` may be anything. */
const OPTION =
  /^--(?:(?:address|ca|database-ca|login|mount|target|preset|env|receipt|format|output|idempotency-key)=[^]*|mask|prove)$/;

const common = {
  'address': 'https://vault.example:8200',
  'ca': 'ca.pem',
  'audience': 'https://vault.example',
  'login-role': 'ci',
};

describe('hostile inputs', () => {
  const HOSTILE = [
    `$(touch pwned)\`touch pwned\`"; touch pwned; '; touch pwned; " * ~ $HOME \${{ github.token }}`,
    'x\ntouch pwned\n',
    '--help',
    'x,file=/etc/passwd',
  ];
  /** What each is given to is an option as it stands; the others are looked at, and may be refused. */
  const FREE = [
    'address',
    'ca',
    'database-ca',
    'login',
    'mount',
    'target',
    'preset',
    'env',
    'idempotency-key',
    'output',
  ];
  const others = Object.keys(readAction().inputs).filter((name) => name !== 'run' && !FREE.includes(name));

  it.each([FREE, ...others.map((name) => [name])])('are one word, or refused, in %s', async (...inputs) => {
    // In place of quorate, something that keeps the words it was given.
    const path = await temporaryFolder();
    await writeFile(join(path, 'quorate'), '#!/bin/sh\nprintf "%s\\0" "$@" > "$KEEP"\n', { mode: 0o755 });
    const isFree = inputs.length > 1;
    const modes = [
      ...[{ run: 'true' }, {}],
      ...(isFree ? [{ format: 'url' }] : []),
      ...(inputs[0] === 'revoke' ? [] : [{ revoke: 'database/creds/read/x' }]),
    ];
    for (const [index, value] of HOSTILE.entries()) {
      for (const [mode, more] of modes.entries()) {
        const KEEP = join(path, `words-${index}-${mode}`);
        const hostile = Object.fromEntries(inputs.map((name) => [name, value]));
        const ended = await runAction(
          { ...common, role: 'read', ...more, ...hostile },
          { cwd: path, env: { KEEP }, path },
        );
        expect(existsSync(join(path, 'pwned'))).toBe(false);
        if (!existsSync(KEEP)) {
          expect([ended.status, isFree], ended.log).toEqual([1, false]);
          continue;
        }
        const words = readFileSync(KEEP, 'utf8').split('\0').slice(0, -1);
        const end = words.indexOf('--');
        const own = words.slice(3, end === -1 ? undefined : end);
        for (const word of own) expect(word).toMatch(OPTION);
        const [role, revoke] = [{ role: 'read', ...hostile }.role, { revoke: undefined, ...more, ...hostile }.revoke];
        expect(words[2]).toBe(revoke ?? role);
        expect(words[2]).not.toMatch(/^-/);
      }
    }
  });
});
