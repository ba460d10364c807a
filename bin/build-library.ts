import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { build } from 'rolldown';
import { isolatedDeclarationSync } from 'rolldown/experimental';
import { licencesOf } from './licences.ts';

const root = join(import.meta.dirname, '..');
const library = join(root, 'src/wallet/library/node.ts');
const common = { cwd: root, platform: 'node', transform: { target: 'node22' } } as const;

/** Builds dist/node, which package.json exports as `quorate/node`: an ES module and its declarations. */
export async function buildLibrary(): Promise<void> {
  await build({ ...common, input: library, output: { file: join(root, 'dist/node/node.js'), format: 'esm' } });
  for (const name of readdirSync(dirname(library))) {
    const file = join(dirname(library), name);
    const { code, errors } = isolatedDeclarationSync(file, readFileSync(file, 'utf8'));
    if (errors.length > 0) {
      throw new Error(
        `cannot generate the declarations of ${name}: ${errors.map(({ message }) => message).join('; ')}`,
      );
    }
    // Every TypeScript version resolves an import of `./keyring.js` to keyring.d.ts.
    const declarations = code.replaceAll(/(from "\.\/[\w-]+)\.ts"/g, '$1.js"');
    writeFileSync(join(root, 'dist/node', name.replace(/\.ts$/, '.d.ts')), declarations);
  }
}

/**
 * Bundles the example nodes into dist/examples. An installed package cannot run the source: it lacks @noble/curves, and
 * Node does not strip types under node_modules.
 * @returns the bundled modules, for the SBOM.
 */
export async function buildExample(): Promise<readonly string[]> {
  const modules = new Set<string>();
  for (const name of ['frost-node', 'platform-node']) {
    const { output } = await build({
      ...common,
      input: `examples/${name}.ts`,
      resolve: { alias: { 'quorate/node': library } },
      output: {
        file: join(root, `dist/examples/${name}.cjs`),
        format: 'cjs',
        strict: true,
        comments: { legal: true, annotation: false, jsdoc: false },
      },
    });
    for (const id of output[0].moduleIds) modules.add(id);
  }
  const licences = licencesOf([...modules], 'frost-node.cjs and platform-node.cjs contain these packages.');
  writeFileSync(join(root, 'dist/examples/THIRD-PARTY-LICENSES.txt'), licences);
  return [...modules];
}
