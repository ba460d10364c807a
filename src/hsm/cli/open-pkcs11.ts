import type { CommandContext } from '../../cli/command-context.ts';
import type { OpenPkcs11 } from '../pkcs11/isolated-library.ts';

/** Returns a function that opens PKCS#11 libraries, which are closed when the command exits. */
export function createPkcs11Opener(context: CommandContext): OpenPkcs11 {
  return async (path, options) => {
    const { openIsolatedPkcs11Library } = await import('../pkcs11/isolated-library.ts');
    const library = await openIsolatedPkcs11Library(path, { env: context.env, signal: context.signal, ...options });
    context.atEnd(library.close);
    return library;
  };
}
