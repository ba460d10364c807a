import { createRequire } from 'node:module';
import { join } from 'node:path';
import { PACKAGE_FOLDER } from '../../core/package-info.ts';
import { QuorateError } from '../../core/errors.ts';
import { PLATFORM } from '../../core/platform/system.ts';

export type Pkcs11js = typeof import('pkcs11js');

/**
 * Loads pkcs11js, whose compiled addon is missing from some installations. Tries the prebuilt copy that quorate ships
 * for its build platform, then the optional npm package, which is compiled on installation. The result has the class
 * `PKCS11` and constants such as `CKM_AES_GCM`.
 * @throws QuorateError `program-missing` if neither loads.
 */
export function loadPkcs11js(): Pkcs11js {
  const require = createRequire(import.meta.url);
  const prebuilt = join(PACKAGE_FOLDER, 'dist', 'prebuilt', PLATFORM);
  for (const name of [prebuilt, 'pkcs11js']) {
    try {
      return require(name) as Pkcs11js;
    } catch {
      // Missing, or built for another system or C library: try the next one.
    }
  }
  throw new QuorateError('program-missing', 'the PKCS#11 addon, which quorate needs for an HSM, cannot be loaded', {
    hint: `In a source checkout, compile the addon with sh bin/setup --hsm. quorate's package contains it only for the platform that built the package. On other platforms (this is ${PLATFORM}), install Python 3, make, g++ and the headers of Node.js, and run npm install pkcs11js next to quorate.`,
  });
}
