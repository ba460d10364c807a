import { defined } from '../../../core/defined.ts';
import type { OptionValues } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wholeNumber } from '../../../cli/whole-number.ts';
import type { Wallet } from '../../shares/epochs.ts';
import { isPinnedKey } from '../../shares/signing.ts';
import { isWalletName } from '../../shares/statement.ts';
import { knownWallet, type KnownWallet, nodeOf, type NodeValues } from './wallet.ts';
import { cliVariable } from '../../../vault/server-cli.ts';

/** The options that say without a quorate.yaml what a node needs to know of its wallet. */
export const givenOptions = {
  'signing-key': {
    value: 'NODE=KEY',
    repeat: true,
    description:
      'a node and its signing key, instead of quorate.yaml; repeat for each node (QUORATE_SIGNING_KEYS, space-separated)',
  },
  'threshold': { value: 'N', description: "the wallet's threshold (QUORATE_THRESHOLD)" },
  'mount': { value: 'NAME', description: 'KV mount that stores the shares (QUORATE_MOUNT; default: mpc)' },
  'address': {
    value: 'URL',
    repeat: true,
    description: "address of this node's server; repeat for each peer (BAO_ADDR, space-separated)",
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

type GivenValues = OptionValues<typeof givenOptions> & Pick<NodeValues, 'node'>;

/**
 * The wallet as options and environment describe it, which takes reading no file; undefined where they pin no keys, so
 * that quorate.yaml does.
 * @throws QuorateError `usage`. No value is quoted: somebody may put a secret there.
 */
function givenWallet(context: Context, name: string, values: GivenValues): KnownWallet | undefined {
  const { env } = context;
  const pinned = values['signing-key'] ?? wordsOf(env['QUORATE_SIGNING_KEYS']);
  if (pinned.length === 0) {
    const alone = Object.keys(givenOptions).find((option) => values[option as keyof GivenValues] !== undefined);
    if (alone === undefined) return undefined;
    throw new QuorateError(
      'usage',
      `--${alone} requires --signing-key; without it, the settings come from quorate.yaml`,
    );
  }
  if (!isWalletName(name))
    throw new QuorateError('usage', 'a wallet name may contain only lowercase letters, digits and dashes');
  const nodes = new Map<string, string>();
  for (const one of pinned) {
    const cut = one.indexOf('=');
    const [node, key] = [one.slice(0, Math.max(cut, 0)), one.slice(cut + 1)];
    if (!isWalletName(node) || !isPinnedKey(key) || nodes.has(node)) {
      throw new QuorateError(
        'usage',
        '--signing-key takes NODE=KEY, once for each node, with the key that shares enroll prints',
      );
    }
    nodes.set(node, key);
  }
  const threshold = wholeNumber(values.threshold ?? env['QUORATE_THRESHOLD'], '--threshold');
  if (nodes.size < 2 || threshold > 255) {
    throw new QuorateError('usage', 'a wallet needs at least two nodes, and a threshold of 255 or less');
  }
  const mount = values.mount ?? env['QUORATE_MOUNT'] ?? 'mpc';
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(mount)) {
    throw new QuorateError('usage', '--mount takes the name of a mount: letters, digits, dots and dashes');
  }
  const address = values.address ?? wordsOf(env['BAO_ADDR'] ?? env['VAULT_ADDR']);
  if (address.length === 0)
    throw new QuorateError('usage', `no server address: specify --address, or set ${cliVariable('ADDR')}`);
  const login = values.login ?? env['QUORATE_LOGIN'];
  const { ca, pin, namespace } = values;
  const clusterId = values['cluster-id'] ?? env['QUORATE_CLUSTER_ID'];
  const choice = {
    address,
    ...defined({ ca, pin, login }),
  };
  const place = {
    choice,
    mount,
    ...defined({ namespace, clusterId }),
  };
  const node = nodeOf(context, values.node);
  if (!nodes.has(node))
    throw new QuorateError('usage', "this node's own signing key is missing: add --signing-key NODE=KEY");
  const tlsRoots = new Map(
    wordsOf(env['QUORATE_TLS_ROOTS']).map((one): [string, string] => {
      const cut = one.indexOf('=');
      return [one.slice(0, Math.max(cut, 0)), one.slice(cut + 1)];
    }),
  );
  return {
    wallet: { name, threshold, nodes, ...safeguardsIn(env) },
    places: new Map([[node, place]]),
    tlsRoots,
    sharedBy: () => [],
  };
}

/** The parts of a wallet that protect its earlier epochs, as `quorate deploy` passes them on. */
function safeguardsIn(env: Context['env']): Omit<Wallet, 'name' | 'threshold' | 'nodes'> {
  const formerKeys = wordsOf(env['QUORATE_FORMER_SIGNING_KEYS']).map((word) => {
    const [, node = '', lastEpoch = '', key = ''] = /^([^=]+)=(\d{1,10}):(.+)$/.exec(word) ?? [];
    if (isPinnedKey(key)) return { node, key, lastEpoch: Number(lastEpoch) };
    throw new QuorateError('usage', 'QUORATE_FORMER_SIGNING_KEYS takes NODE=LAST-EPOCH:KEY, separated by spaces');
  });
  const backups = new Map(wordsOf(env['QUORATE_BACKUP_NODES']).map((node) => [node, undefined]));
  const [publicKey] = wordsOf(env['QUORATE_PUBLIC_KEY']?.toLowerCase().replace(/^0x/, ''));
  const program = env['QUORATE_SHARE_VERIFIER'] ?? '';
  const verifier = program === '' ? undefined : { program, readsShare: true };
  return { formerKeys, backups, ...defined({ publicKey, verifier }) };
}

function wordsOf(variable = ''): readonly string[] {
  return variable.split(/\s+/).filter((one) => one !== '');
}

/** The wallet as a node knows it: from its environment, or else from quorate.yaml. */
export async function nodeWallet(
  context: Context,
  name: string,
  values: GivenValues & { readonly 'accept-shared-root'?: boolean },
): Promise<KnownWallet> {
  return givenWallet(context, name, values) ?? knownWallet(context, name, values);
}
