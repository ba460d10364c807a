import { getNodeReading, isUnreadable, type ClusterFacts, type Facts, type WalletFacts } from '../facts/facts.ts';
import { listSealRecords } from './seal-quorum.ts';

/** A key of the installation, without its value. */
export interface KeyEntry {
  readonly name: string;
  readonly purpose: string;
  readonly location: string;
  readonly holders: readonly string[];
  /** The generation, term or epoch. */
  readonly version: string | null;
  /** Null if neither a record nor a server has the date. */
  readonly lastRotation: string | null;
}

export const listKeys = (facts: Facts): readonly KeyEntry[] => [
  ...facts.clusters.flatMap((cluster) => listClusterKeys(facts, cluster)),
  ...facts.wallets.flatMap((wallet) => listWalletKeys(facts, wallet)),
];

function listClusterKeys(facts: Facts, { name, live, seals, snapshots }: ClusterFacts): readonly KeyEntry[] {
  const findLastCeremony = (kinds: readonly string[], namespace?: string): string | null =>
    listSealRecords(facts, name, namespace)
      .findLast(({ opened, isComplete }) => isComplete && kinds.includes(opened.kind))
      ?.lines.at(-1)?.time ?? null;
  const server = isUnreadable(live) ? undefined : live;
  const keys = seals.map((seal): KeyEntry => {
    const roster = isUnreadable(seal.roster) ? undefined : seal.roster;
    const isRecovery =
      roster === undefined
        ? seal.namespace === undefined && server?.seal.recoverySeal === true
        : roster.seal === 'recovery';
    return {
      name: `${isRecovery ? 'recovery' : 'unseal'} key of ${seal.name}`,
      purpose: isRecovery
        ? 'authorises rotations and root tokens'
        : 'decrypts the root key; authorises rotations and root tokens',
      location:
        roster === undefined
          ? 'split among unknown custodians'
          : `split among custodians, threshold ${roster.threshold}`,
      holders: roster?.shares.map(({ holder }) => holder) ?? [],
      version: roster === undefined ? null : `generation ${roster.generation}`,
      lastRotation: findLastCeremony(['init', isRecovery ? 'rotate-recovery-key' : 'rotate-root-key'], seal.namespace),
    };
  });
  const [newest] = snapshots.flatMap((folder) =>
    folder.newest === undefined || isUnreadable(folder.newest) ? [] : [folder.newest],
  );
  const tokens = newest?.hsmTokens;
  const sealKey: KeyEntry = {
    name: `seal key of ${name}`,
    purpose: 'decrypts the root key at each start',
    location:
      tokens === undefined
        ? `${newest?.manifest.seal ?? server?.seal.type} seal`
        : `HSM tokens, threshold ${tokens.threshold}`,
    holders: tokens?.names ?? [],
    version: null,
    lastRotation: null,
  };
  return [
    ...keys,
    ...(server?.seal.recoverySeal === true ? [sealKey] : []),
    {
      name: `root key of ${name}`,
      purpose: 'decrypts the keyring',
      location: "the cluster's storage, encrypted by the seal",
      holders: [],
      version: null,
      lastRotation: findLastCeremony(['init', 'rotate-root-key']),
    },
    {
      name: `keyring of ${name}`,
      purpose: 'encrypts all stored data',
      location: "the cluster's storage, encrypted by the root key",
      holders: [],
      version: server?.keyring === undefined ? null : `term ${server.keyring.term}`,
      lastRotation: server?.keyring?.installed ?? null,
    },
  ];
}

function listWalletKeys({ config }: Facts, walletFacts: WalletFacts): readonly KeyEntry[] {
  const { name } = walletFacts;
  const wallet = config.wallets[name];
  const isKeyring = wallet?.kind === 'keyring';
  return Object.entries(wallet?.nodes ?? {}).flatMap(([node, settings]): KeyEntry[] => {
    const { cluster, namespace, mount, backup } = settings;
    const state = getNodeReading(walletFacts, node);
    const current = isUnreadable(state) ? undefined : state.current;
    const version = current?.members.includes(node) === true ? `epoch ${current.epoch}` : null;
    const common = { version, lastRotation: null };
    const share = {
      ...common,
      name: `${isKeyring ? 'keyring' : 'key share'} of ${name}/${node}`,
      purpose: isKeyring
        ? "encrypts the node's database"
        : `signs for the wallet, threshold ${current?.threshold ?? wallet?.threshold}`,
      lastRotation: current?.staged.get(node)?.header.versions?.findLast(({ imported }) => !imported)?.created ?? null,
      location: `${[cluster, namespace, mount].filter(Boolean).join('/')}, encrypted to a key ${settings['signing-key'].startsWith('p256:') ? "in the node's HSM" : "on the node's disk"}`,
      holders: [node],
    };
    if (backup === undefined) return [share];
    const holders = backup.custodians.map((custodian) => custodian.name);
    return [
      share,
      {
        ...common,
        name: `backup passphrase of ${name}/${node}`,
        purpose: "decrypts the key share's backup",
        location: `split among custodians, threshold ${backup.threshold}`,
        holders,
      },
    ];
  });
}
