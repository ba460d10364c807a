import type { Context } from '../../cli/context.ts';
import type { OpenPkcs11 } from '../pkcs11/remote.ts';

/** Returns a function that opens PKCS#11 libraries, which are closed when the command exits. */
export function createPkcs11Opener(context: Context): OpenPkcs11 {
  return async (path, options) => {
    const { openRemote } = await import('../pkcs11/remote.ts');
    const library = await openRemote(path, { env: context.env, signal: context.signal, ...options });
    context.atEnd(library.close);
    return library;
  };
}
