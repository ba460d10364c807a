import { resolve } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { requireConfirmation } from '../../../cli/confirm-setup-changes.ts';
import { recordPlannedVaultChanges } from '../../../cli/record-planned-vault-changes.ts';
import type { Config } from '../../../config/config.ts';
import { QuorateError } from '../../../core/errors.ts';
import { enrollNode, readNodeSigningKey } from '../../../wallet/cli/enroll-node.ts';
import { readNodeHsmToken } from '../../../wallet/cli/hsm-token.ts';
import { loadMpcNodeWithDeferredLogin } from '../../../wallet/cli/load-mpc-node-config-and-keys.ts';
import {
  type ConfiguredWallet,
  loadConfiguredWallet,
  type MpcNodeOptionValues,
  resolveMpcNodeHomeFolder,
  selectOwnWallet,
} from '../../../wallet/cli/load-wallet.ts';
import { connectToNodeKvStores, createOperatorSessionCache } from '../../../wallet/cli/operator-vault-sessions.ts';
import { writeConfigChange } from '../../../wallet/cli/write-config-change.ts';
import { replaceSigningKeys } from '../../../wallet/setup/replace-signing-key.ts';
import type { MpcNode } from '../../../wallet/shares/mpc-node-types.ts';
import type {
  NodeWallet,
  ReplacementMachine,
  ReplacementMachineSelector,
} from '../../kinds/recover-node/replacement-machine.ts';

type SelectedWallet = Pick<NodeWallet, 'name' | 'nodeConfig'>;

/**
 * Returns the wallets and keyrings that have a node: the named ones, or all.
 * @throws QuorateError `usage` if there is none, or a named one lacks the node.
 */
export function selectNodeWallets(
  config: Config | undefined,
  node: string,
  names?: readonly string[],
): readonly [SelectedWallet, ...SelectedWallet[]] {
  const all = Object.entries(config?.wallets ?? {}).flatMap(([name, { nodes }]) =>
    Object.entries(nodes).flatMap(([one, nodeConfig]) => (one === node ? [{ name, nodeConfig }] : [])),
  );
  if (all.length === 0) {
    throw new QuorateError('usage', 'no wallet or keyring in quorate.yaml has a node with that name', {
      hint: "Check --node, and use the wallets' quorate.yaml.",
    });
  }
  const [first, ...others] = all.filter(({ name }) => names?.includes(name) ?? true);
  if (first !== undefined && (names ?? []).every((name) => all.some((one) => one.name === name)))
    return [first, ...others];
  throw new QuorateError('usage', `${node} has no wallet or keyring with that name`, {
    hint: `Its wallets and keyrings: ${all.map(({ name }) => name).join(', ')}.`,
  });
}

/** Gives a `recover-node` ceremony access to this machine's quorate.yaml, keys and logins. */
export async function openReplacementMachine(
  context: CommandContext,
  { script, scriptFolder }: ReplacementMachineSelector,
  pin: MpcNodeOptionValues,
): Promise<ReplacementMachine> {
  const { node } = script;
  const home = resolveMpcNodeHomeFolder(context, script.home && resolve(scriptFolder, script.home));
  const names = selectNodeWallets(await context.config(), node, script.wallets).map(({ name }) => name);
  const module = script.hsm?.module;
  const hsm = { ...script.hsm, ...(module?.includes('/') === true && { module: resolve(scriptFolder, module) }) };
  const yes = !script.confirm;
  const readConfig = async (): Promise<Config> => (await context.config()) as Config;
  const load = async (name: string): Promise<ConfiguredWallet> => {
    // Nodes that share a cluster, where one root token can read all their stores, do not prevent a recovery.
    const loaded = await loadConfiguredWallet(context, name, { 'accept-shared-root': true });
    return selectOwnWallet(context, loaded, { node });
  };
  let getSession = createOperatorSessionCache(context);
  const openedNodes = new Map<string, () => Promise<MpcNode>>();
  const loggedInNodes = new Map<string, MpcNode>();
  let signingKey: string | undefined;
  let isEnrolled = false;
  return {
    node,
    openpgp: await context.openpgp(),
    async listWallets() {
      const config = await readConfig();
      const wallets: NodeWallet[] = [];
      for (const { name, nodeConfig } of selectNodeWallets(config, node, names)) {
        const loaded = await load(name);
        const { auth, backup } = nodeConfig;
        const appRoleFile = auth?.method === 'approle' ? auth['secret-id-file'] : undefined;
        wallets.push({
          name,
          isKeyring: loaded.wallet.kind === 'keyring',
          wallet: loaded.wallet,
          config: loaded.config,
          nodeConfig,
          backupFolders: [
            ...(backup?.copies ?? []).map(({ folder }) => resolve(config.folder, folder)),
            ...script.backups.map((folder) => resolve(scriptFolder, folder)),
          ],
          // Without `auth`, only the generated systemd unit logs in with the role.
          secretIdFile: auth === undefined ? resolve(config.folder, `${name}-${node}.secret-id`) : appRoleFile,
        });
      }
      return wallets;
    },
    listOmittedWallets: async () =>
      selectNodeWallets(await readConfig(), node).flatMap(({ name }) => (names.includes(name) ? [] : [name])),
    usesHsm: async () => Object.keys(hsm).length > 0 || (await readNodeHsmToken(home)) !== undefined,
    readSigningKey: async () => (signingKey ??= await readNodeSigningKey(context, home, pin)),
    async enroll() {
      if (!isEnrolled || signingKey === undefined)
        signingKey = (await enrollNode(context, home, names, { ...pin, ...hsm })).key;
      isEnrolled = true;
      return signingKey;
    },
    async pinKey(changes, question) {
      const config = await readConfig();
      await writeConfigChange(context, config, { text: replaceSigningKeys(config.text, changes), question, yes });
      // Makes `context.config` read the file again.
      await context.unwritten();
    },
    confirm: (question) => requireConfirmation(context, yes, question),
    connectToStores: async ({ name }) => (await connectToNodeKvStores(context, await load(name), getSession)).reached,
    openAdminSession: async ({ name }) => (await getSession(await load(name), node)).session,
    announceWrites: (session, paths) => recordPlannedVaultChanges(context, session, 'quorate node recover', paths),
    async logIn({ name }, prepare) {
      const cached = loggedInNodes.get(name);
      if (cached !== undefined) return cached;
      const logIn =
        openedNodes.get(name) ??
        (await loadMpcNodeWithDeferredLogin(context, await load(name), { ...pin, node, home }));
      openedNodes.set(name, logIn);
      await prepare();
      const loggedIn = await logIn();
      loggedInNodes.set(name, loggedIn);
      return loggedIn;
    },
    forgetLogins() {
      getSession = createOperatorSessionCache(context);
      loggedInNodes.clear();
    },
  };
}
