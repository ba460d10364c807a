import { existsSync } from 'node:fs';
import { copyFile, constants } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import type { AuthSettings } from '../../../config/auth-methods.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';
import type { LoadedCeremonyScript } from '../../engine/load-ceremony-script.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { readTextFile } from '../../../core/files/files.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { YamlSnippet } from '../../../core/documents/yaml-snippet.ts';
import { findConfiguredRosterFile } from '../../../ceremony-protocol/cli/resolve-cluster-or-namespace.ts';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import { ROSTER_FILE } from '../../../record/folder.ts';

/** The roster and auth settings that result from an init. */
export interface PostInitResult {
  /** The path at which the roster was installed. */
  readonly roster?: string;
  /** The auth settings for later ceremonies. File paths are relative to quorate.yaml. */
  readonly auth?: AuthSettings;
  /** The same settings, ready to paste into the user's quorate.yaml. */
  readonly snippet?: YamlSnippet;
}

/**
 * Copies the roster of a new cluster or namespace to the path in quorate.yaml, unless a file exists there, and returns
 * the new auth settings. Does nothing unless the ceremony was an init.
 * @param folder the ceremony's folder.
 * @param scriptFolder the base of the script's relative paths.
 */
export async function runPostInitSetup(
  context: CommandContext,
  cluster: ConnectedCluster,
  { kind, script }: LoadedCeremonyScript,
  { folder, scriptFolder }: { readonly folder: string; readonly scriptFolder: string },
): Promise<PostInitResult> {
  if (kind.name !== 'init') return {};
  const rosterPath = findConfiguredRosterFile(cluster, script.namespace);
  const isPathFree = rosterPath !== undefined && !existsSync(rosterPath);
  const newRosterPath = join(folder, ROSTER_FILE);
  if (isPathFree) await copyFile(newRosterPath, rosterPath, constants.COPYFILE_EXCL);
  else if (rosterPath !== undefined && !(await listsSameShares(rosterPath, newRosterPath))) {
    const [existingName, newName] = [
      formatRelativePath(context.cwd, rosterPath),
      formatRelativePath(context.cwd, newRosterPath),
    ];
    context.output.warn(
      `${existingName} was not replaced. That roster lists different shares and would reject the new ones: replace it with ${newName}`,
    );
  }

  const login = (script as InitScript)['ceremony-login'];
  if (login === undefined) return isPathFree ? { roster: rosterPath } : {};
  const { buildCeremonyAuthSettings } = await import('../../../ceremony-protocol/scripts/auth-method-schema.ts');
  const config = await context.config();
  const configFolder = config?.folder ?? context.cwd;
  const secretIdFile = login.method === 'approle' ? resolve(scriptFolder, login['secret-id-file']) : '';
  const auth = await buildCeremonyAuthSettings(login, folder, relative(configFolder, secretIdFile));
  const { buildAuthConfigSnippet, buildNewQuorateYamlSnippet } = await import('./auth-config-snippet.ts');
  // An existing quorate.yaml describes other clusters, and must not be overwritten.
  const newFile = config === undefined ? 'quorate.yaml' : `${join(configFolder, 'server.yaml')}, for --config`;
  const snippet =
    config?.clusters[cluster.name] === undefined
      ? buildNewQuorateYamlSnippet(
          newFile,
          cluster.name,
          cluster.peers.map(({ address }) => address),
          auth,
        )
      : buildAuthConfigSnippet(formatRelativePath(context.cwd, config.file), config.text, cluster.name, auth);
  return { auth, snippet, ...(isPathFree ? { roster: rosterPath } : {}) };
}

/** Reports whether the file `roster` contains all shares of `other`, in any generation. */
async function listsSameShares(roster: string, other: string): Promise<boolean> {
  const { loadRoster } = await import('../../../ceremony-protocol/roster/roster.ts');
  const [text, { shares }] = await Promise.all([readTextFile(roster), loadRoster(other)]);
  return shares.every(({ fingerprint }) => text.includes(fingerprint.sha256));
}
