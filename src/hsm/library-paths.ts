import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { LIBRARY_FOLDERS } from '../core/platform/system.ts';

const inLibraryFolders = (...names: readonly string[]): string[] =>
  names.flatMap((name) => LIBRARY_FOLDERS.map((folder) => join(folder, name)));

/** The paths at which HSM clients install their PKCS#11 library, according to the vendors' documentation. */
const VENDOR_LIBRARY_PATHS: readonly (readonly [string, readonly string[]])[] = [
  ['Thales Luna', ['/usr/safenet/lunaclient/lib/libCryptoki2_64.so']],
  ['Thales ProtectServer', ['/opt/safenet/protecttoolkit5/ptk/lib/libcryptoki.so']],
  ['Entrust nShield', ['/opt/nfast/toolkits/pkcs11/libcknfast.so']],
  ['Utimaco', ['/opt/utimaco/lib/libcs_pkcs11_R3.so', '/usr/lib/libcs_pkcs11_R3.so', '/usr/lib64/libcs_pkcs11_R3.so']],
  ['AWS CloudHSM', ['/opt/cloudhsm/lib/libcloudhsm_pkcs11.so']],
  ['Securosys Primus', ['/usr/local/primus/lib/libprimusP11.so']],
  ['Fortanix', ['/opt/fortanix/pkcs11/fortanix_pkcs11.so']],
  ['IBM openCryptoki', inLibraryFolders('opencryptoki/libopencryptoki.so', 'opencryptoki/libopencryptoki.so.0')],
  ['Yubico YubiHSM 2', inLibraryFolders('pkcs11/yubihsm_pkcs11.so', 'pkcs11/yubihsm_pkcs11.dylib')],
  [
    'Nitrokey NetHSM',
    [
      '/usr/lib/nitrokey/libnethsm_pkcs11.so',
      '/usr/lib/nethsm/libnethsm_pkcs11.so',
      '/usr/local/lib/nethsm/libnethsm_pkcs11.so',
    ],
  ],
  ['TPM 2.0', inLibraryFolders('pkcs11/libtpm2_pkcs11.so')],
  ['OpenSC smart cards', [...inLibraryFolders('opensc-pkcs11.so'), '/Library/OpenSC/lib/opensc-pkcs11.so']],
  ['Kryoptic', inLibraryFolders('pkcs11/libkryoptic_pkcs11.so')],
  [
    'SoftHSM',
    ['/usr/lib/softhsm/libsofthsm2.so', ...inLibraryFolders('softhsm/libsofthsm2.so', 'pkcs11/libsofthsm2.so')],
  ],
];

interface FoundLibrary {
  readonly vendor: string;
  readonly path: string;
}

/** Finds the libraries at their vendors' usual paths. A library with several paths is listed under the first. */
export function findInstalledPkcs11Libraries(): readonly FoundLibrary[] {
  const byFile = new Map<string, FoundLibrary>();
  for (const [vendor, paths] of VENDOR_LIBRARY_PATHS) {
    for (const path of paths.filter((candidate) => existsSync(candidate))) {
      const file = realpathSync(path);
      if (!byFile.has(file)) byFile.set(file, { vendor, path });
    }
  }
  return [...byFile.values()];
}
