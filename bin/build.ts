import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { rolldown } from 'rolldown';
import config from '../rolldown.config.ts';
import { kms } from './build-kms.ts';
import { buildExample, buildLibrary } from './build-library.ts';
import { readPackage } from './licences.ts';
import { sbomOf } from './sbom.ts';

/*
 * node bin/build.ts [addon] [bundle]
 *
 * bundle: src/ into dist/ (see rolldown.config.ts), the library and the example node (see build-library.ts), and where
 * the addon is there, the KMS plugin into dist/kms (see build-kms.ts).
 * addon: pkcs11js's C++ into dist/prebuilt; as it uses Node-API only, one build serves every Node.
 * Give both, addon first, to publish, so that the bundle's checksums cover the addon, and the plugin holds it.
 */

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const ADDON = 'build/Release/pkcs11.node';
const prebuilt = (): string => join(dist, `prebuilt/${process.platform}-${process.arch}`);
/** On macOS an addon is a bundle, whose Node-API symbols are resolved when Node loads it. */
const LINKER_FLAGS =
  process.platform === 'darwin'
    ? ['-bundle', '-undefined', 'dynamic_lookup']
    : ['-shared', '-s', '-static-libstdc++', '-static-libgcc', '-Wl,-z,relro,-z,now'];

async function bundle(): Promise<void> {
  const { output, ...input } = config;
  if (output === undefined || Array.isArray(output)) throw new Error('one output is expected');
  // Without the addon there is no plugin, and one of an earlier build must not stay.
  const withAddon = existsSync(join(prebuilt(), ADDON));
  if (!withAddon) rmSync(join(dist, 'kms'), { recursive: true, force: true });
  const modules = withAddon ? [...(await kms(join(prebuilt(), ADDON)))] : [];
  const build = await rolldown(input);
  try {
    const { output: parts } = await build.write(output);
    modules.push(...parts.flatMap((part) => (part.type === 'chunk' ? part.moduleIds : [])));
  } finally {
    await build.close();
  }
  await buildLibrary();
  modules.push(...(await buildExample()));
  modules.push(join(root, 'node_modules/openpgp/dist/node/openpgp.min.cjs'));
  writeFileSync(join(dist, 'sbom.cdx.json'), sbomOf(readPackage(root), modules));
  writeFileSync(join(dist, 'SHA256SUMS'), sums());
}

function sums(): string {
  return readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((path) => path !== 'SHA256SUMS' && statSync(join(dist, path)).isFile())
    .sort()
    .map(
      (path) =>
        `${createHash('sha256')
          .update(readFileSync(join(dist, path)))
          .digest('hex')}  ${path}\n`,
    )
    .join('');
}

/**
 * A copy of pkcs11js with its addon compiled, as src/hsm/pkcs11/addon.ts looks for it. One call of the compiler does what
 * node-gyp does here, without Python, make, or a download of headers.
 */
function addon(): void {
  const source = join(root, 'node_modules/pkcs11js');
  const folder = prebuilt();
  const result = join(folder, ADDON);
  mkdirSync(dirname(result), { recursive: true });
  for (const file of ['package.json', 'index.js', 'LICENSE']) copyFileSync(join(source, file), join(folder, file));
  execFileSync(
    process.env['CXX'] ?? 'g++',
    [
      ...['-std=c++17', '-O2', '-fPIC', '-fvisibility=hidden', '-fstack-protector-strong', '-w'],
      ...['-DNAPI_DISABLE_CPP_EXCEPTIONS', '-DBUILDING_NODE_EXTENSION', '-DNODE_GYP_MODULE_NAME=pkcs11'],
      ...LINKER_FLAGS,
      `-I${nodeHeaders()}`,
      `-I${join(source, 'includes')}`,
      ...['dl', 'common', 'main'].map((name) => join(source, 'src', `${name}.cpp`)),
      ...['-o', `${result}.new`],
    ],
    { stdio: 'inherit' },
  );
  renameSync(`${result}.new`, result);
}

/** Where node_api.h is: beside the running Node, or in the toolchain that bin/setup installs. */
function nodeHeaders(): string {
  const besides = join(dirname(realpathSync(process.execPath)), '../include/node');
  const toolchains = globSync('.setup/node/node_modules/node-*/include/node', { cwd: root }).map((path) =>
    join(root, path),
  );
  const found = [besides, ...toolchains].find((folder) => existsSync(join(folder, 'node_api.h')));
  if (found === undefined) throw new Error(`no node_api.h in ${besides}: use a Node that comes with its headers`);
  return found;
}

const builders: Readonly<Record<string, () => void | Promise<void>>> = { addon, bundle };
for (const name of process.argv.slice(2)) {
  const build = builders[name];
  if (build === undefined) throw new Error(`unknown part ${name}: addon and bundle are there`);
  await build();
}
