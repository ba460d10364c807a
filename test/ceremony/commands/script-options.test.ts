import { expect, it, vi } from 'vitest';
import { command as init } from '../../../src/ceremony/commands/init.ts';
import { command as rootToken } from '../../../src/ceremony/commands/root-token.ts';
import { command as rotateRecoveryKey } from '../../../src/ceremony/commands/rotate-recovery-key.ts';
import { command as rotateRootKey } from '../../../src/ceremony/commands/rotate-root-key.ts';
import { command as seal } from '../../../src/ceremony/commands/seal.ts';
import { codeOf } from '../../support/errors.ts';
import { temporary } from '../../record/samples.ts';
import { capture } from './ceremony/context.ts';

const commands = { init, rootToken, rotateRecoveryKey, rotateRootKey, seal };

it.each([
  ['rotateRootKey', 'custodian', ['Alice=alice.asc']],
  ['rotateRootKey', 'threshold', '2'],
  ['rotateRootKey', 'auto-unseal', true],
  ['rotateRecoveryKey', 'threshold', '2'],
  ['init', 'custodian', ['Alice=alice.asc']],
  ['init', 'threshold', '2'],
  ['init', 'administrator', 'Erin=erin.asc'],
  ['init', 'insecure-plain-shares', true],
  ['rootToken', 'unlisted-share', true],
  ['seal', 'without-quorum', true],
] as const)('%s warns that a script overrides --%s', async (name, option, value) => {
  const { context } = capture(temporary());
  const run = (values: object) => codeOf(() => commands[name].run(context, values, ['script.yaml']));
  const warn = vi.spyOn(context.output, 'warn');
  expect(await run({})).toBe('file-missing');
  expect(warn).not.toHaveBeenCalled();
  expect(await run({ [option]: value })).toBe('file-missing');
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining(`--${option} is ignored`));
});
