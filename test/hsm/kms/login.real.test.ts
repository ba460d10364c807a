// Servers: openbao (the free edition of Vault has no HSM seals)
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, it } from 'vitest';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { endPlugins, installed, launched, oneToken, sealTokens, slowLibrary } from '../../support/kms.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';

const ROOT_KEY = new TextEncoder().encode('the root key, 32 bytes of it ...');

let program: InstalledPlugin;
let hsm: SoftHsm;
let token: SoftToken;

beforeAll(async () => {
  program = await installed();
  hsm = await softHsm();
  token = (await sealTokens(hsm, 'hsm-a'))[0]!;
});

afterEach(endPlugins);

it('takes a PIN that was corrected without being started again, and tries each one once', async () => {
  const file = join(await temporaryFolder(), 'pin');
  await writeFile(file, 'wrong', { mode: 0o600 });
  const slow = await slowLibrary();
  const env = { ...hsm.env, ...slow.env };
  const plugin = await launched(program, env, {
    lib: slow.lib,
    token_label: 'hsm-a',
    key_label: 'seal',
    pin_file: file,
  });
  for (let round = 0; round < 3; round += 1) {
    await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({
      message: expect.stringContaining('CKR_PIN_INCORRECT') as string,
    });
  }
  expect(slow.logins()).toBe(1);
  await writeFile(file, token.pin);
  await plugin.encrypt(ROOT_KEY);
  expect(slow.logins()).toBe(2);
});

it.each([
  ['CKR_GENERAL_ERROR', 0x5, 'with-flags', /the token counted a wrong PIN: .*\(CKR_GENERAL_ERROR from C_Login\)/],
  ['CKR_FUNCTION_FAILED', 0x6, 'without-flags', /perhaps because of a wrong PIN \(CKR_FUNCTION_FAILED from C_Login\)/],
  [
    "a vendor's own value",
    0x8000_0005,
    'without-flags',
    /perhaps because of a wrong PIN \(CKR 0x80000005 from C_Login\)/,
  ],
  ['CKR_SESSION_CLOSED', 0xb0, 'with-flags', /the token counted a wrong PIN: .*\(CKR_SESSION_CLOSED from C_Login\)/],
] as const)('does not go on trying a PIN that the token refuses with %s', async (_name, ckr, how, says) => {
  const own = await slowLibrary();
  own.answerLogins(ckr, how);
  // What counts wrong PINs begins again.
  await hsm.tool('--token-label', 'hsm-a', '--login', '--pin', token.pin, '--list-objects');
  const file = join(await temporaryFolder(), 'pin');
  await writeFile(file, 'wrong', { mode: 0o600 });
  const plugin = await launched(
    program,
    { ...hsm.env, ...own.env },
    { lib: own.lib, token_label: 'hsm-a', key_label: 'seal', pin_file: file },
  );
  for (let round = 0; round < 3; round += 1) {
    await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({ message: expect.stringMatching(says) as string });
  }
  const tried = own.logins();
  // One that says nothing of what it counts is asked once more, after a while.
  expect(tried).toBeLessThanOrEqual(how === 'with-flags' ? 1 : 2);
  await writeFile(file, token.pin);
  await plugin.encrypt(ROOT_KEY);
  expect(own.logins()).toBe(tried + 1);
});

it('takes the PIN once a token that is being set up has one', async () => {
  const own = await softHsm();
  const made: SoftToken = { label: 'hsm-new', pin: '1234', soPin: '12345678', serial: '' };
  const so = ['--so-pin', made.soPin];
  await own.tool('--init-token', '--slot-index', '0', '--label', made.label, ...so);
  const plugin = await launched(program, own.env, oneToken(made));
  await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({
    message: expect.stringContaining('CKR_USER_PIN_NOT_INITIALIZED') as string,
  });
  await own.tool(
    '--token-label',
    made.label,
    '--login',
    '--login-type',
    'so',
    ...so,
    '--init-pin',
    '--new-pin',
    made.pin,
  );
  await own.addKey(made, 'AES:32', 'seal', '01', '--sensitive');
  await plugin.encrypt(ROOT_KEY);
});

it('tries a PIN once more that was right before, when a login fails for no reason that is told', async () => {
  const own = await slowLibrary();
  const plugin = await launched(program, { ...hsm.env, ...own.env }, oneToken(token, { lib: own.lib }));
  const blob = await plugin.encrypt(ROOT_KEY);
  const failAgain = async (): Promise<void> => {
    own.answerLogins(0x30, 'once');
    own.failOnce();
    await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({
      message: expect.stringContaining('CKR_DEVICE_ERROR from C_Login') as string,
    });
  };
  await failAgain();
  expect(await plugin.decrypt(blob)).toEqual(ROOT_KEY);
  await failAgain();
  own.answerLogins(0x30, 'once');
  for (let round = 0; round < 3; round += 1) await expect(plugin.decrypt(blob)).rejects.toThrow('CKR_DEVICE_ERROR');
  expect(own.logins()).toBe(5);
});

it('tries a PIN again where the login says that the device or the session was away', async () => {
  for (const ckr of [0x32, 0xb3]) {
    const own = await slowLibrary();
    own.answerLogins(ckr, 'once');
    const plugin = await launched(program, { ...hsm.env, ...own.env }, oneToken(token, { lib: own.lib }));
    expect(await plugin.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
    expect(own.logins()).toBe(2);
  }
});

it('opens after a first login that failed for no reason, when the token has counted no wrong PIN', async () => {
  const own = await slowLibrary();
  own.answerLogins(0x5, 'once');
  const plugin = await launched(program, { ...hsm.env, ...own.env }, oneToken(token, { lib: own.lib }));
  await expect(plugin.encrypt(ROOT_KEY)).rejects.toThrow('CKR_GENERAL_ERROR from C_Login');
  await waitUntil('the token encrypts', () =>
    plugin.encrypt(ROOT_KEY).then(
      () => true,
      () => false,
    ),
  );
  expect(own.logins()).toBe(2);
});
