import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface Package {
  readonly name: string;
  readonly version: string;
  /** Old packages have objects here. */
  readonly license?: string | readonly { readonly type: string }[];
}

/**
 * The licence texts of the npm packages that the given modules (absolute paths) belong to, as one text, by name.
 * Throws when a package has neither a licence file nor a licence field: it could not be published.
 */
export function licencesOf(modules: readonly string[], heading = "quorate's chunks hold these packages."): string {
  const sections = packagesOf(modules).map((one) => {
    const files = readdirSync(one.folder)
      .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
      .sort();
    const stated = statedLicence(one);
    if (files.length === 0 && stated === undefined) throw new Error(`${one.name} states no licence`);
    const texts = files.map((file) => readFileSync(join(one.folder, file), 'utf8').trim());
    return [`${one.name} ${one.version}${stated === undefined ? '' : ` (${stated})`}`, ...texts].join('\n\n');
  });
  return `${heading}\n\n${sections.sort().join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
}

export function statedLicence({ license }: Package): string | undefined {
  return typeof license === 'object' ? license.map(({ type }) => type).join(' or ') : license;
}

/** The npm packages that the given modules (absolute paths) belong to, each once. */
export function packagesOf(modules: readonly string[]): readonly (Package & { readonly folder: string })[] {
  const folders = new Set(modules.map(packageFolder).filter((folder) => folder !== undefined));
  return [...folders].map((folder) => ({ ...readPackage(folder), folder }));
}

export function readPackage(folder: string): Package {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Package;
}

/** The folder of the package that a module belongs to; none for quorate's own and for the bundler's. */
function packageFolder(module: string): string | undefined {
  if (!module.includes('node_modules/')) return undefined;
  for (let folder = dirname(module); !folder.endsWith('node_modules'); folder = dirname(folder)) {
    // A nested package.json may only set "type".
    const path = join(folder, 'package.json');
    if (existsSync(path) && 'version' in (JSON.parse(readFileSync(path, 'utf8')) as object)) return folder;
  }
  throw new Error(`no package.json above ${module}`);
}
