import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import type { Config } from '../../../config/config.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapWithHangingIndent } from '../../../core/text-layout.ts';
import { getManagedMpcNodeAuthRole } from '../../setup/mpc-node-vault-resources.ts';
import { isSigningKeyTaken, replaceSigningKeys } from '../../setup/replace-signing-key.ts';
import { verifyStatementAndGetShareEpoch } from '../../shares/share-version-state.ts';
import { collectShareStatusStatements, findKvStoreAnomalies } from '../../shares/sync-share-status-statements.ts';
import { isValidSigningKey } from '../../shares/signing.ts';
import { walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { connectToNodeKvStores } from '../../cli/operator-vault-sessions.ts';
import { type ConfiguredWallet, loadConfiguredWallet, selectOwnWallet, walletOptions } from '../../cli/load-wallet.ts';
import { writeConfigChange } from '../../cli/write-config-change.ts';

/** `quorate shares replace-key WALLET`: pins a node's new signing key, and keeps the old one for the epochs that it signed. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...walletOptions,
    'node': { value: 'NAME', description: 'the MPC node whose signing key is lost or stolen' },
    'key': { value: 'PUBLIC-KEY', description: "the node's new public key, as printed by quorate shares enroll" },
    'last-epoch': {
      value: 'N',
      description:
        'last key share version (epoch) for which the old signing key is valid (default: the last one it signed)',
    },
    'yes': { description: 'change quorate.yaml without asking' },
  },
  examples: [
    {
      command: 'quorate shares replace-key treasury --node north --key "$NEW_KEY"',
      text: 'as an operator: show the change to quorate.yaml, and the next steps',
    },
  ],
  async run(context, values, [name = '']) {
    const { node, key } = values;
    if (node === undefined || key === undefined || !isValidSigningKey(key)) {
      throw new QuorateError(
        'usage',
        'specify --node, and --key with the key that quorate shares enroll printed on that node',
      );
    }
    const loadedWallet = selectOwnWallet(context, await loadConfiguredWallet(context, name, values), { node });
    const { wallet } = loadedWallet;
    const oldKey = wallet.nodes.get(node) ?? '';
    if (oldKey === key) {
      const anomalies = findKvStoreAnomalies(
        wallet,
        await collectShareStatusStatements(wallet, (await connectToNodeKvStores(context, loadedWallet)).reached),
      );
      if (anomalies.unknownSigners.includes(node)) {
        throw new QuorateError(
          'statement-invalid',
          `quorate.yaml has ${node}'s new signing key, but lacks the old key, which is needed to verify the node's earlier signatures`,
          {
            hint: "Restore the old key from the file's history or from another node, and run this command again.",
          },
        );
      }
      context.output.result({ wallet: name, node, changed: false }, () => [
        `quorate.yaml already has this key for ${node}`,
      ]);
      return undefined;
    }
    if (isSigningKeyTaken(loadedWallet.config, key)) {
      throw new QuorateError('usage', 'the key given with --key belongs to another node, or is a former signing key', {
        hint: 'Create a new signing key with quorate shares enroll, in a folder that has none.',
      });
    }
    const lastEpochOption = values['last-epoch'];
    const lastEpoch =
      lastEpochOption === undefined
        ? await findLastEpoch(context, loadedWallet, node)
        : parseIntegerOption(lastEpochOption, '--last-epoch', 0);
    const config = (await context.config()) as Config;
    await writeConfigChange(context, config, {
      text: replaceSigningKeys(config.text, [{ wallet: name, node, key, oldKey, lastEpoch }]),
      question: `Has ${node}'s operator confirmed this key to you, and should quorate.yaml be changed?`,
      yes: values.yes === true,
    });
    context.output.result({ wallet: name, node, changed: true, signingKey: key, lastEpoch }, () => [
      `${node} has a new key in quorate.yaml. The old key is valid up to key share epoch ${lastEpoch}.`,
      ...nextSteps(loadedWallet, node).flatMap(([text, command], index) => [
        ...wrapWithHangingIndent(`  ${index + 1}. `, text),
        ...(command === undefined ? [] : [`       ${command}`]),
      ]),
    ]);
    return undefined;
  },
});

/**
 * Returns the last epoch that the node signed a statement about. The node's own KV store may be lost with it, but every
 * epoch that can be committed is also staged in the other stores.
 */
async function findLastEpoch(context: CommandContext, loadedWallet: ConfiguredWallet, node: string): Promise<number> {
  const { wallet } = loadedWallet;
  const { statements, storeErrors } = await collectShareStatusStatements(
    wallet,
    (await connectToNodeKvStores(context, loadedWallet)).reached,
  );
  for (const [otherNode, { message }] of storeErrors) {
    if (otherNode === node) continue;
    throw new QuorateError('server-unreachable', `cannot read ${otherNode}'s KV store: ${message}`, {
      hint: `quorate reads ${otherNode}'s KV store to find the last epoch (version of the key shares) that the old key signed. If the store is permanently lost, set --last-epoch to the last backup's epoch.`,
    });
  }
  const lastEpoch = Math.max(
    0,
    ...statements.filter((one) => one.node === node).map((one) => verifyStatementAndGetShareEpoch(wallet, one) ?? 0),
  );
  if (lastEpoch > 0) return lastEpoch;
  throw new QuorateError(
    'epoch-uncommitted',
    `cannot determine the last key share epoch that ${node}'s current signing key signed: no KV store has a signature by that key`,
    {
      hint: "Specify it with --last-epoch, so that the old key stays valid up to that epoch (version of the key shares). If the KV stores are new, use the last backup's epoch. If the node has never had a share, use 0.",
    },
  );
}

type Step = readonly [text: string, command?: string];

/** The old machine's login can overwrite the node's stored share, whichever signing key is pinned. */
function buildRevokeLoginStep({ wallet, config }: ConfiguredWallet, node: string): Step {
  const nodeConfig = config.nodes[node];
  const role = nodeConfig && getManagedMpcNodeAuthRole(wallet.name, node, nodeConfig)?.role;
  if (role === undefined) return [`Revoke the credential with which ${node}'s old machine logs in, and its tokens.`];
  const setup = `quorate shares setup ${wallet.name} --node ${node}`;
  const tokens = `Its tokens cannot be revoked, and expire within ${role.ttl}`;
  if (role.method === 'approle') {
    return [
      `Issue a new secret id for ${node} into an empty folder, and destroy the old machine's secret id. ${tokens}:`,
      `${setup} --secret-ids DIR --destroy-old-secret-ids`,
    ];
  }
  const credential = { cert: 'certificate', kubernetes: 'service account token', jwt: 'JWT' }[role.method];
  return [
    `Revoke the old machine's ${credential}, or change ${node}'s role so that it is rejected. ${tokens}. Apply a changed role:`,
    setup,
  ];
}

function nextSteps(loadedWallet: ConfiguredWallet, node: string): Step[] {
  const { wallet, tlsRoots } = loadedWallet;
  const nodeArgs = `${wallet.name} --node ${node}`;
  const isKeyring = wallet.kind === 'keyring';
  const tlsRootStep = [
    `On ${node}, create its new TLS root certificate (tls-root in quorate.yaml). The other nodes trust the old root until they renew their certificates with the new file:`,
    `quorate node tls ${nodeArgs} --root`,
  ] as const;
  return [
    buildRevokeLoginStep(loadedWallet, node),
    ...(tlsRoots.has(node) ? [tlsRootStep] : []),
    [
      'Review the file, and distribute it to every node, operator and custodian. Regenerate the units and manifests. The other nodes can keep running.',
    ],
    ...(isKeyring ? [] : [["Update the nodes' KV stores:", `quorate shares refresh ${wallet.name}`] as const]),
    [`On ${node}, check its share:`, `quorate shares verify ${nodeArgs}`],
    [`If the share is lost, restore it on ${node}:`, `quorate shares restore ${nodeArgs} --backup DIR`],
    isKeyring
      ? [
          'Rotate the keyring and reseal the records, because the old disk or key may be compromised:',
          `quorate keyring rotate ${nodeArgs}`,
        ]
      : ['Refresh the shares with the MPC program, because the old disk or key may be compromised.'],
  ];
}
