import { requireConfirmation } from '../../../cli/confirm-setup-changes.ts';
import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import type { Config } from '../../../config/config.ts';
import { appendYaml, hasYamlEntry, replaceYamlString } from '../../../core/documents/edit-yaml.ts';
import { diffLines } from '../../../core/documents/diff.ts';
import { QuorateError } from '../../../core/errors.ts';
import { rewriteFile } from '../../../core/files/files.ts';
import { wrapWithHangingIndent } from '../../../core/text-layout.ts';
import { getVerifiedStatementEpoch } from '../../shares/share-version-state.ts';
import { collectSignedStatements, findKvStoreAnomalies } from '../../shares/sync-signed-statements.ts';
import { isValidSigningKey } from '../../shares/signing.ts';
import { walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { connectToNodeKvStores } from './operator-vault-sessions.ts';
import { type ConfiguredWallet, loadConfiguredWallet, getShareLocation, walletOptions } from '../../cli/load-wallet.ts';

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
    const known = await loadConfiguredWallet(context, name, values);
    getShareLocation(known, node);
    const { wallet } = known;
    const old = wallet.nodes.get(node) ?? '';
    if (old === key) {
      const signs = findKvStoreAnomalies(
        wallet,
        await collectSignedStatements(wallet, (await connectToNodeKvStores(context, known)).reached),
      );
      if (signs.unknownSigners.includes(node)) {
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
    if ([...wallet.nodes.values(), ...(wallet.formerKeys ?? []).map((one) => one.key)].includes(key)) {
      throw new QuorateError('usage', 'this key belongs to another node, or is a former signing key', {
        hint: 'Create a new signing key with quorate shares enroll, in a folder that has none.',
      });
    }
    const given = values['last-epoch'];
    const lastEpoch =
      given === undefined ? await findLastEpoch(context, known, node) : parseIntegerOption(given, '--last-epoch', 0);
    const config = (await context.config()) as Config;
    const text = withNewKey(config.text, ['wallets', name, 'nodes', node], key, {
      'key': old,
      'last-epoch': lastEpoch,
    });
    for (const line of diffLines(config.text, text)) context.output.say(line);
    await requireConfirmation(
      context,
      values.yes === true,
      `Has ${node}'s operator confirmed this key to you, and should quorate.yaml be changed?`,
    );
    await rewriteFile(config.file, text);
    context.output.result({ wallet: name, node, changed: true, signingKey: key, lastEpoch }, () => [
      `${node} has a new key in quorate.yaml. The old key is valid up to key share epoch ${lastEpoch}.`,
      ...nextSteps(known, node).flatMap(([text, command], at) => [
        ...wrapWithHangingIndent(`  ${at + 1}. `, text),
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
async function findLastEpoch(context: CommandContext, known: ConfiguredWallet, node: string): Promise<number> {
  const { wallet } = known;
  const { statements, faults } = await collectSignedStatements(
    wallet,
    (await connectToNodeKvStores(context, known)).reached,
  );
  for (const [other, { message }] of faults) {
    if (other === node) continue;
    throw new QuorateError('server-unreachable', `cannot read ${other}'s KV store: ${message}`, {
      hint: `quorate reads ${other}'s KV store to find the last epoch (version of the key shares) that the old key signed. If the store is permanently lost, set --last-epoch to the last backup's epoch.`,
    });
  }
  const last = Math.max(
    0,
    ...statements.filter((one) => one.node === node).map((one) => getVerifiedStatementEpoch(wallet, one) ?? 0),
  );
  if (last > 0) return last;
  throw new QuorateError(
    'epoch-uncommitted',
    `cannot determine the last key share epoch that ${node}'s current signing key signed: no KV store has a signature by that key`,
    {
      hint: "Specify it with --last-epoch, so that the old key stays valid up to that epoch (version of the key shares). If the KV stores are new, use the last backup's epoch. For a wallet without shares, use 0.",
    },
  );
}

function withNewKey(text: string, node: readonly string[], key: string, former: object): string {
  const replaced = replaceYamlString(text, [...node, 'signing-key'], key);
  if (replaced === undefined) {
    throw new QuorateError(
      'document-invalid',
      "cannot replace the signing key: the node's signing-key in quorate.yaml is not a literal value",
      {
        hint: "Replace the YAML alias in the node's entry with the key itself.",
      },
    );
  }
  const list = [...node, 'former-signing-keys'];
  return hasYamlEntry(replaced, list)
    ? appendYaml(replaced, list, [former])
    : appendYaml(replaced, node, { 'former-signing-keys': [former] });
}

function nextSteps(
  { wallet, tlsRoots }: ConfiguredWallet,
  node: string,
): (readonly [text: string, command?: string])[] {
  const on = `${wallet.name} --node ${node}`;
  const root = [
    `On ${node}, create its new TLS root certificate (tls-root in quorate.yaml):`,
    `quorate node tls ${on} --root`,
  ] as const;
  return [
    ...(tlsRoots.has(node) ? [root] : []),
    [
      'Review the file, and distribute it to every node, operator and custodian. Regenerate the units and manifests. The other nodes can keep running.',
    ],
    ["Update the nodes' KV stores:", `quorate shares refresh ${wallet.name}`],
    [`On ${node}, check its share:`, `quorate shares verify ${on}`],
    [`If the share is lost, restore it on ${node}:`, `quorate shares restore ${on} --backup DIR`],
    ['Refresh the shares with the MPC program, because the old disk or key may be compromised.'],
  ];
}
