import { PassThrough } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { applyVaultSetupFile, findStaleResourcesOrWarn } from '../../src/cli/apply-vault-setup-file.ts';
import { createContext, type ProcessIo } from '../../src/cli/command-context.ts';
import { QuorateError } from '../../src/core/errors.ts';

/** Runs a setup without differences, after searches for these kinds of objects were denied. */
async function runSetup(check: boolean, deniedKinds: readonly string[]): Promise<[number, unknown]> {
  const stdout = new PassThrough({ encoding: 'utf8' });
  const streams = { env: {}, stdout, stderr: new PassThrough() } as unknown as ProcessIo;
  const context = await createContext(streams, { format: 'table' });
  const deny = (): Promise<never> => Promise.reject(new QuorateError('denied', 'denied LIST'));
  const searches = await Promise.all([
    findStaleResourcesOrWarn(context, 'mounts', () => Promise.resolve([])),
    ...deniedKinds.map((kind) => findStaleResourcesOrWarn(context, kind, deny)),
  ]);
  const uncheckedKinds = searches.flatMap((search) => search.uncheckedKinds);
  return [await applyVaultSetupFile(context, { targets: [], uncheckedKinds, check, yes: true }), stdout.read()];
}

describe.each([true, false])('the summary of a setup with check: %s', (check) => {
  it('names the objects that could not be listed', async () => {
    expect(await runSetup(check, ['roles', 'policies', 'roles'])).toEqual([
      0,
      'The 0 resources in the file match the server.\n' +
        'Not checked: obsolete roles.\n' +
        'Not checked: obsolete policies.\n',
    ]);
  });

  it('reports a match if every search succeeded', async () => {
    expect(await runSetup(check, [])).toEqual([0, 'The server matches the file (0 resources compared).\n']);
  });
});
