/** Returns quorate's version and build hash, for ceremony records. */
export async function readQuorateBuildInfo(): Promise<{ readonly version: string; readonly build: string }> {
  const { version, readBuildHash } = await import('../core/package-info.ts');
  const build = readBuildHash();
  return { version, build: build === 'source' ? build : `sha256:${build}` };
}
