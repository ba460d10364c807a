// Servers: openbao (the free edition of Vault has no HSM seals)
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import {
  installed,
  launched,
  type LostCall,
  oneToken,
  sealTokens,
  severalTokens,
  slowLibrary,
} from '../../support/kms.ts';
import { isRunning } from '../../support/processes.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';

const ROOT_KEY = new TextEncoder().encode('the root key, 32 bytes of it ...');

let program: InstalledPlugin;
beforeAll(async () => {
  program = await installed();
});

async function tokensOf(...labels: readonly string[]): Promise<readonly [SoftHsm, readonly SoftToken[]]> {
  const hsm = await softHsm();
  return [hsm, await sealTokens(hsm, ...labels)];
}

// Most of the time they wait for answers that do not come.
describe.concurrent('a plugin that runs', () => {
  const calls: readonly (readonly [call: LostCall, when: 'at any time' | 'after a failure' | 'while it is away'])[] = [
    ['C_Encrypt', 'at any time'],
    ['C_Decrypt', 'at any time'],
    ['C_OpenSession', 'after a failure'],
    ['C_Login', 'after a failure'],
    ['C_FindObjects', 'after a failure'],
    ['C_Initialize', 'while it is away'],
  ];
  it.each(calls)('works again when the answer to %s is lost (%s)', async (call, when) => {
    const [hsm, [token]] = await tokensOf('hsm-a');
    const slow = await slowLibrary();
    const stanza = oneToken(token!, { lib: slow.lib, timeout: '2' });
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, stanza);
    const blob = await plugin.encrypt(ROOT_KEY);
    const roundTrip = async (): Promise<boolean> => {
      try {
        await plugin.decrypt(await plugin.encrypt(ROOT_KEY));
        return true;
      } catch {
        return false;
      }
    };
    slow.loseOnce(call);
    if (when === 'after a failure') slow.failOnce();
    if (when === 'while it is away') await hsm.takeAway(token!);
    await waitUntil('an answer is lost', async () => !(await roundTrip()) && slow.hasLost());
    if (when === 'while it is away') await hsm.putBack(token!);
    await waitUntil('it works again', roundTrip);
    expect(await plugin.decrypt(blob)).toEqual(ROOT_KEY);
    expect(isRunning(plugin.pid ?? 0)).toBe(true);
  });

  it('tries a PIN once more whose first login was not answered, and then no more until there is another', async () => {
    const [hsm, [token]] = await tokensOf('hsm-a');
    const slow = await slowLibrary();
    slow.loseOnce('C_Login');
    const file = join(await temporaryFolder(), 'pin');
    await writeFile(file, 'wrong', { mode: 0o600 });
    const { pin: _pin, ...stanza } = oneToken(token!, { lib: slow.lib, timeout: '2' }) as Record<string, string>;
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, { ...stanza, pin_file: file });
    const said = (): Promise<string> =>
      plugin.encrypt(ROOT_KEY).then(
        () => 'no error',
        (error: unknown) => (error as Error).message,
      );
    await waitUntil('the answer is taken for lost', async () => (await said()).includes('did not respond to a login'));
    expect(slow.logins()).toBe(1);
    await waitUntil('the token refuses it', async () => (await said()).includes('CKR_PIN_INCORRECT'));
    expect(await said()).toContain('will not try this PIN again');
    expect(slow.logins()).toBe(2);
    await writeFile(file, token!.pin);
    expect(await said()).toBe('no error');
    expect(slow.logins()).toBe(3);
  });

  it('uses all tokens again after the answer of one was lost', async () => {
    const [hsm, tokens] = await tokensOf('hsm-a', 'hsm-b');
    const slow = await slowLibrary();
    const more = { token2_lib: slow.lib, encrypt_min: '1', timeout: '2' };
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, severalTokens(tokens, 1, more));
    const whole = await plugin.encrypt(ROOT_KEY);
    slow.loseOnce('C_Encrypt');
    expect((await plugin.encrypt(ROOT_KEY)).keyId).not.toBe(whole.keyId);
    await waitUntil('both take part', async () => (await plugin.encrypt(ROOT_KEY)).keyId === whole.keyId);
  });
});
