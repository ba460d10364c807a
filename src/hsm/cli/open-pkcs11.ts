import type { CommandContext } from '../../cli/command-context.ts';
import type { Pkcs11LibraryOpener } from '../pkcs11/isolated-library.ts';

/** Returns a function that opens PKCS#11 libraries, which are closed when the command exits. */
export function createPkcs11Opener(context: CommandContext): Pkcs11LibraryOpener {
  return async (path, options) => {
    const { openPkcs11LibraryInChildProcess } = await import('../pkcs11/isolated-library.ts');
    const library = await openPkcs11LibraryInChildProcess(path, {
      env: context.env,
      signal: context.signal,
      ...options,
    });
    context.atEnd(library.close);
    return library;
  };
}
