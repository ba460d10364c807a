import { writeSync } from 'node:fs';
import { isQuorateError } from '../../core/errors.ts';
import { writeToServerLog } from './log.ts';
import {
  PKCS11_SELF_TEST_RESULTS,
  PKCS11_SELF_TEST_ARGUMENT,
  PluginBundle,
  type PluginBundleLayout,
} from './plugin-bundle.ts';
import { runPlugin } from './plugin.ts';

/*
 * The entry point of quorate-kms, the KMS plugin that OpenBao 2.7 launches for a PKCS#11 seal. hsm-worker-thread.ts runs for each
 * HSM token. A start-up failure must be logged as one line of JSON, because the server hides stack traces.
 */

/** Set by bin/build-kms.ts. */
declare const KMS_PARTS: PluginBundleLayout;

async function main([file = '', action, folder]: readonly string[]): Promise<void> {
  const program = new PluginBundle(file, KMS_PARTS);
  if (action !== PKCS11_SELF_TEST_ARGUMENT || folder === undefined) await runPlugin(process.env, program);
  else writeSync(1, program.canLoadAddon(folder) ? PKCS11_SELF_TEST_RESULTS.loaded : PKCS11_SELF_TEST_RESULTS.refused);
}

main(process.argv.slice(1)).catch((error: unknown) => {
  const message = isQuorateError(error) ? error.message : `an unexpected error (${getErrorName(error)}); this is a bug`;
  if (process.stderr.isTTY) writeSync(2, `error  ${message}\n`);
  else writeToServerLog('error', `quorate-kms failed to start: ${message}`);
  process.exitCode = 1;
});

function getErrorName(error: unknown): string {
  return error instanceof Error ? error.name : typeof error;
}
