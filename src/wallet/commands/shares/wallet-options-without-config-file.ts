import { omitUndefined } from '../../../core/omit-undefined.ts';
import type { OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import type { Wallet } from '../../shares/share-version-state.ts';
import { isValidSigningKey } from '../../shares/signing.ts';
import { isWalletName } from '../../shares/sign-and-parse-status-statement.ts';
import {
  loadConfiguredWallet,
  type WalletWithConfig,
  resolveNodeName,
  type MpcNodeOptionValues,
} from '../../cli/load-wallet.ts';
import { getVaultEnvVariableName } from '../../../vault/cluster/detect-vault-or-bao-cli.ts';

/** Options that define a node's wallet without a quorate.yaml. */
export const inlineWalletOptions = {
  'signing-key': {
    value: 'NODE=KEY',
    repeat: true,
    description:
      'a node and its signing key, instead of quorate.yaml; repeat for each node (QUORATE_SIGNING_KEYS, space-separated)',
  },
  'threshold': { value: 'N', description: "number of shares that reconstruct the wallet's key (QUORATE_THRESHOLD)" },
  'mount': { value: 'NAME', description: 'KV mount that stores the shares (QUORATE_MOUNT; default: mpc)' },
  'address': {
    value: 'URL',
    repeat: true,
    description: "address of this node's Vault server; repeat for each peer (BAO_ADDR, space-separated)",
  },
  'ca': { value: 'FILE', description: "the server's CA certificate (BAO_CACERT)" },
  'pin': { value: 'SHA256', description: "SHA-256 fingerprint of the server's certificate" },
  'cluster-id': { value: 'ID', description: 'expected cluster id (QUORATE_CLUSTER_ID)' },
  'namespace': { value: 'PATH', description: 'namespace of the KV mount and auth method (BAO_NAMESPACE)' },
  'login': {
    value: 'METHOD,...',
    description: 'auth method, such as approle,role-id=north,secret-id-file=... (QUORATE_LOGIN)',
  },
} as const;

type InlineWalletValues = OptionValues<typeof inlineWalletOptions> & Pick<MpcNodeOptionValues, 'node'>;

/**
 * Builds the wallet from options and environment variables, without reading a file. Returns undefined if they pin no
 * keys; quorate.yaml applies then.
 * @throws QuorateError `usage`. The message never quotes a value, which could be a secret.
 */
function parseInlineWallet(
  context: CommandContext,
  name: string,
  values: InlineWalletValues,
): WalletWithConfig | undefined {
  const { env } = context;
  const signingKeyEntries = values['signing-key'] ?? splitWords(env['QUORATE_SIGNING_KEYS']);
  if (signingKeyEntries.length === 0) {
    const unexpectedOption = Object.keys(inlineWalletOptions).find(
      (option) => values[option as keyof InlineWalletValues] !== undefined,
    );
    if (unexpectedOption === undefined) return undefined;
    throw new QuorateError(
      'usage',
      `--${unexpectedOption} requires --signing-key; without --signing-key, all wallet and connection settings come from quorate.yaml`,
    );
  }
  if (!isWalletName(name))
    throw new QuorateError('usage', 'a wallet name may contain only lowercase letters, digits and dashes');
  const nodes = new Map<string, string>();
  for (const entry of signingKeyEntries) {
    const separatorIndex = entry.indexOf('=');
    const [node, key] = [entry.slice(0, Math.max(separatorIndex, 0)), entry.slice(separatorIndex + 1)];
    if (!isWalletName(node) || !isValidSigningKey(key) || nodes.has(node)) {
      throw new QuorateError(
        'usage',
        '--signing-key takes NODE=KEY, once for each node, with the key that shares enroll prints',
      );
    }
    nodes.set(node, key);
  }
  const threshold = parseIntegerOption(values.threshold ?? env['QUORATE_THRESHOLD'], '--threshold');
  if (nodes.size < 2 || threshold > 255) {
    throw new QuorateError('usage', 'a wallet needs at least two nodes, and a threshold of 255 or less');
  }
  const mount = values.mount ?? env['QUORATE_MOUNT'] ?? 'mpc';
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(mount)) {
    throw new QuorateError('usage', '--mount takes the name of a mount: letters, digits, dots and dashes');
  }
  const address = values.address ?? splitWords(env['BAO_ADDR'] ?? env['VAULT_ADDR']);
  if (address.length === 0)
    throw new QuorateError('usage', `no server address: specify --address, or set ${getVaultEnvVariableName('ADDR')}`);
  const login = values.login ?? env['QUORATE_LOGIN'];
  const { ca, pin, namespace } = values;
  const clusterId = values['cluster-id'] ?? env['QUORATE_CLUSTER_ID'];
  const choice = {
    address,
    ...omitUndefined({ ca, pin, login }),
  };
  const location = {
    choice,
    mount,
    ...omitUndefined({ namespace, clusterId }),
  };
  const node = resolveNodeName(context, values.node);
  if (!nodes.has(node))
    throw new QuorateError('usage', "this node's own signing key is missing: add --signing-key NODE=KEY");
  const tlsRoots = new Map(
    splitWords(env['QUORATE_TLS_ROOTS']).map((entry): [string, string] => {
      const separatorIndex = entry.indexOf('=');
      return [entry.slice(0, Math.max(separatorIndex, 0)), entry.slice(separatorIndex + 1)];
    }),
  );
  return {
    wallet: { name, threshold, nodes, ...readSafeguardsFromEnv(env), ...readMembershipFromEnv(env) },
    shareLocations: new Map([[node, location]]),
    tlsRoots,
    sharedBy: () => [],
  };
}

/** Reads the settings that protect a wallet's earlier epochs from the variables that `quorate deploy` sets. */
function readSafeguardsFromEnv(env: CommandContext['env']): Omit<Wallet, 'name' | 'threshold' | 'nodes'> {
  const formerKeys = splitWords(env['QUORATE_FORMER_SIGNING_KEYS']).map((word) => {
    const [, node = '', lastEpoch = '', key = ''] = /^([^=]+)=(\d{1,10}):(.+)$/.exec(word) ?? [];
    if (isValidSigningKey(key)) return { node, key, lastEpoch: Number(lastEpoch) };
    throw new QuorateError('usage', 'QUORATE_FORMER_SIGNING_KEYS takes NODE=LAST-EPOCH:KEY, separated by spaces');
  });
  const backups = new Map(splitWords(env['QUORATE_BACKUP_NODES']).map((node) => [node, undefined]));
  const [publicKey] = splitWords(env['QUORATE_PUBLIC_KEY']?.toLowerCase().replace(/^0x/, ''));
  const program = env['QUORATE_SHARE_VERIFIER'] ?? '';
  const verifier = program === '' ? undefined : { program, readsShare: true };
  return { formerKeys, backups, ...omitUndefined({ publicKey, verifier }) };
}

function readMembershipFromEnv(env: CommandContext['env']): Pick<Wallet, 'kind' | 'nodeSets'> {
  const kind = env['QUORATE_WALLET_KIND'] ?? '';
  if (kind === 'keyring') return { kind };
  if (kind !== '') throw new QuorateError('usage', 'QUORATE_WALLET_KIND must be keyring, or not set');
  const nodeSets = splitWords(env['QUORATE_NODE_SETS']).map((word) => {
    const [, firstEpoch, threshold, names = ''] = /^(\d{1,10}):(\d{1,3}):(.+)$/.exec(word) ?? [];
    return { firstEpoch: Number(firstEpoch), threshold: Number(threshold), nodes: names.split(',').sort() };
  });
  const isValid = nodeSets.every(
    ({ firstEpoch, threshold, nodes }, index) =>
      (index === 0 ? firstEpoch === 1 : firstEpoch > (nodeSets[index - 1]?.firstEpoch ?? 0)) &&
      threshold >= 1 &&
      new Set(nodes.filter(isWalletName)).size === nodes.length &&
      nodes.length >= Math.max(2, threshold),
  );
  if (isValid) return nodeSets.length === 0 ? {} : { nodeSets };
  throw new QuorateError(
    'usage',
    'QUORATE_NODE_SETS takes FIRST-EPOCH:THRESHOLD:NODE,NODE for each set from epoch 1 on, separated by spaces',
  );
}

function splitWords(variable = ''): readonly string[] {
  return variable.split(/\s+/).filter((one) => one !== '');
}

/** Loads the wallet from the node's options and environment, or else from quorate.yaml. */
export async function loadWalletFromOptionsOrConfig(
  context: CommandContext,
  name: string,
  values: InlineWalletValues & { readonly 'accept-shared-root'?: boolean },
): Promise<WalletWithConfig> {
  return parseInlineWallet(context, name, values) ?? loadConfiguredWallet(context, name, values);
}
