import { expect, it } from 'vitest';
import { selectTokenToInitialise } from '../../../src/hsm/commands/init.ts';
import { toPkcs11Error } from '../../../src/hsm/pkcs11/errors.ts';
import { deserialiseError, serialiseError } from '../../../src/hsm/pkcs11/ipc-messages.ts';
import type { OutOfProcessPkcs11Library } from '../../../src/hsm/pkcs11/isolated-library.ts';

const token = { slot: 0n, label: '', flags: { initialised: false } };

/** Selects a token that reports being uninitialised, and fails `call` with `returnValue`. */
function selectFailingToken(call: string, returnValue: string): Promise<unknown> {
  // The error comes from the library's process.
  const sentError = structuredClone(serialiseError(toPkcs11Error(call, new Error(returnValue))));
  const fail = (): Promise<never> => Promise.reject(deserialiseError(sentError));
  const library = {
    tokens: () => Promise.resolve([token]),
    withSession: (_token: unknown, _options: unknown, use: (session: unknown) => Promise<unknown>) =>
      call === 'C_OpenSession' ? fail() : use({ countObjects: fail }),
  } as unknown as OutOfProcessPkcs11Library;
  return selectTokenToInitialise(library, {}, { label: 'new', erase: false });
}

it.each([
  ['C_OpenSession', 'CKR_DEVICE_ERROR', 'hsm-failed'],
  ['C_OpenSession', 'CKR_SESSION_COUNT', 'hsm-failed'],
  ['C_OpenSession', 'CKR_DEVICE_REMOVED', 'hsm-token-missing'],
  ['C_FindObjects', 'CKR_DEVICE_ERROR', 'hsm-failed'],
  ['C_FindObjects', 'CKR_TOKEN_NOT_RECOGNIZED', 'hsm-token-missing'],
  ['C_FindObjectsInit', 'CKR_SESSION_CLOSED', 'hsm-session-lost'],
])('does not treat a token as empty if %s fails with %s', async (call, returnValue, code) => {
  await expect(selectFailingToken(call, returnValue)).rejects.toMatchObject({ code });
});

// pkcs11js has no name for CKR_TOKEN_NOT_INITIALIZED (520), which Kryoptic returns.
it.each(['CKR_TOKEN_NOT_RECOGNIZED', 'CKR_VENDOR_DEFINED:520', 'CKR_USER_PIN_NOT_INITIALIZED'])(
  'selects an uninitialised token that refuses sessions with %s',
  async (returnValue) => {
    expect(await selectFailingToken('C_OpenSession', returnValue)).toEqual({ token, objects: 'nothing' });
  },
);
