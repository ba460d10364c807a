import { writeSync } from 'node:fs';
import { isQuorateError } from '../../core/errors.ts';
import { writeToServerLog } from './log.ts';
import { ADDON_CHECK_RESULTS, CHECK_ADDON_ARGUMENT, PluginBundle, type PluginBundleLayout } from './plugin-bundle.ts';
import { runPlugin } from './plugin.ts';

/*
 * The entry point of quorate-kms, the KMS plugin that OpenBao 2.7 launches for a PKCS#11 seal. thread.ts runs for each
 * HSM token. A start-up failure must be logged as one line of JSON, because the server hides stack traces.
 */

/** Set by bin/build-kms.ts. */
declare const KMS_PARTS: PluginBundleLayout;

async function main([file = '', action, folder]: readonly string[]): Promise<void> {
  const program = new PluginBundle(file, KMS_PARTS);
  if (action !== CHECK_ADDON_ARGUMENT || folder === undefined) await runPlugin(process.env, program);
  else writeSync(1, program.canLoadAddon(folder) ? ADDON_CHECK_RESULTS.loaded : ADDON_CHECK_RESULTS.refused);
}

main(process.argv.slice(1)).catch((error: unknown) => {
  const words = isQuorateError(error) ? error.message : `an unexpected error (${kind(error)}); this is a bug`;
  if (process.stderr.isTTY) writeSync(2, `error  ${words}\n`);
  else writeToServerLog('error', `quorate-kms does not start: ${words}`);
  process.exitCode = 1;
});

function kind(error: unknown): string {
  return error instanceof Error ? error.name : typeof error;
}
