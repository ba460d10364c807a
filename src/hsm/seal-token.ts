import { basename } from 'node:path';
import { defined } from '../core/defined.ts';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import type { Secret } from '../core/secret.ts';
import type { TokenSettings } from './kms/configuration.ts';
import { isCredential, readPin } from './kms/pin.ts';
import { loginOnce } from './login.ts';
import type { OpenPkcs11, RemoteLibrary } from './pkcs11/remote.ts';
import type { Token } from './pkcs11/token.ts';
import type { RemoteSession } from './pkcs11/wire.ts';
import { findKey, type JudgedKey } from './seal-keys.ts';

/** How the tokens of a server's seal are reached: as the server, or its plugin, reaches them. */
export interface SealTools {
  readonly open: OpenPkcs11;
  /** What the library and the PIN's source meet there. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

export const findSealToken = (library: RemoteLibrary, { label, slot, serial }: TokenSettings): Promise<Token> =>
  library.findToken(defined({ label, slot, serial }));

/** The PIN as the server reads it; the caller wipes it. @throws QuorateError as `readPin`. */
export function readSealPin({ pin: source }: TokenSettings, { env }: SealTools): Secret {
  try {
    return readPin(source, env);
  } catch (error) {
    if (source.kind !== 'file' || !isCredential(source.path, env) || !isQuorateError(error, 'file-missing'))
      throw error;
    throw new QuorateError('file-missing', `the systemd credential ${basename(source.path)} does not exist`, {
      hint: "Pass the running server's credentials folder: --credentials /run/credentials/openbao.service. If the server is stopped, pass any folder that has the PIN in a file of that name.",
    });
  }
}

/** Logs in, and finds the key that the seal uses. @throws QuorateError as `loginOnce` and `findKey`. */
export async function findSealKey(
  library: RemoteLibrary,
  session: RemoteSession,
  token: Token,
  pin: Secret,
  { keyLabel, keyId }: TokenSettings,
): Promise<JudgedKey> {
  await loginOnce(library, session, token, pin, { lastTry: false });
  return findKey(session, defined({ label: keyLabel, id: keyId }));
}
