import { join } from 'node:path';
import {
  listExchangeFolderFiles,
  readExchangeFolderFile,
} from '../../ceremony-protocol/messages/shared-message-folder.ts';

/** Finds the script among the reviewed files: beside the custodian's quorate.yaml, or in `ceremonies/` there. */
export async function findReviewedScript(
  configFolder: string | undefined,
  script: string,
): Promise<string | undefined> {
  if (configFolder === undefined) return undefined;
  // Git on Windows changes line endings.
  const normalise = (text: string): string => text.replaceAll('\r\n', '\n');
  for (const folder of [configFolder, join(configFolder, 'ceremonies')]) {
    for (const file of await listExchangeFolderFiles(folder, '.yaml', '.yml')) {
      if (normalise((await readExchangeFolderFile(file)) ?? '') === normalise(script)) return file;
    }
  }
  return undefined;
}
