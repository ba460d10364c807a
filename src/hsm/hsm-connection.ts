import { basename } from 'node:path';
import { omitUndefined } from '../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import type { Secret } from '../core/secret.ts';
import type { HsmTokenSettings } from './kms/configuration.ts';
import { isSystemdCredential, readPin } from './kms/pin.ts';
import { logInToHsmOnce } from './login.ts';
import type { Pkcs11LibraryOpener, OutOfProcessPkcs11Library } from './pkcs11/isolated-library.ts';
import type { HsmToken } from './pkcs11/token.ts';
import type { OutOfProcessPkcs11Session } from './pkcs11/ipc-messages.ts';
import { findHsmKey, type EvaluatedHsmKey } from './seal-keys.ts';

/** The means to reach a seal's HSM tokens in the same way as the server or its plugin. */
export interface HsmConnectionContext {
  readonly open: Pkcs11LibraryOpener;
  /** The environment for the library and the PIN source. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

export const findConfiguredHsmToken = (
  library: OutOfProcessPkcs11Library,
  { label, slot, serial }: HsmTokenSettings,
): Promise<HsmToken> => library.findToken(omitUndefined({ label, slot, serial }));

/**
 * Reads the PIN as the server does. The caller wipes it.
 * @throws QuorateError as `readPin`.
 */
export function readConfiguredHsmPin({ pin: source }: HsmTokenSettings, { env }: HsmConnectionContext): Secret {
  try {
    return readPin(source, env);
  } catch (error) {
    if (source.kind !== 'file' || !isSystemdCredential(source.path, env) || !isQuorateError(error, 'file-missing'))
      throw error;
    throw new QuorateError('file-missing', `the systemd credential ${basename(source.path)} does not exist`, {
      hint: "Pass the running server's credentials folder: --credentials /run/credentials/openbao.service. If the server is stopped, pass any folder that has the PIN in a file of that name.",
    });
  }
}

/** Logs in, and finds the key that the seal uses. @throws QuorateError as `logInToHsmOnce` and `findHsmKey`. */
export async function logInAndFindHsmSealKey(
  library: OutOfProcessPkcs11Library,
  session: OutOfProcessPkcs11Session,
  token: HsmToken,
  pin: Secret,
  { keyLabel, keyId }: HsmTokenSettings,
): Promise<EvaluatedHsmKey> {
  await logInToHsmOnce(library, session, token, pin, { lastTry: false });
  return findHsmKey(session, omitUndefined({ label: keyLabel, id: keyId }));
}
