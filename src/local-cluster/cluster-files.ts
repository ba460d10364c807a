import { mkdir, readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError } from '../core/errors.ts';
import { toFileError } from '../core/files/file-errors.ts';
import { readTextFile, replaceFile, writeNewFile } from '../core/files/files.ts';
import { ensurePrivateFolder } from '../core/files/make-folder.ts';
import type { ServerProduct } from '../vault/cluster/server-product.ts';
import { generateClusterCertificates, type PeerCertificate } from './certificates.ts';
import { reserveFreePorts } from './ports.ts';

/** Files in a temporary cluster's folder, next to one subfolder per peer. */
export const CA_FILE = 'ca.pem';
export const CLUSTER_CONFIG_FILE = 'quorate.yaml';

export function formatPeerAddress({ port }: PeerPorts): string {
  return `https://127.0.0.1:${port}`;
}

/**
 * Creates `path`, or accepts it if it is empty, and returns its real path.
 * @throws QuorateError `file-exists` if it is not empty, `file-invalid`.
 */
export async function ensureEmptyFolder(path: string): Promise<string> {
  try {
    await ensurePrivateFolder(path);
    if ((await readdir(path)).length > 0) {
      throw new QuorateError('file-exists', `${path} is not empty`, {
        hint: 'A temporary cluster needs an empty folder, because the folder is deleted with it.',
      });
    }
    return await realpath(path);
  } catch (error) {
    throw toFileError(path, error);
  }
}

/** Creates the peers' folders and certificates, which do not depend on the ports. */
export async function createPeerFolders(folder: string, names: readonly string[]): Promise<void> {
  const certificates = await generateClusterCertificates(names);
  try {
    await writeNewFile(join(folder, CA_FILE), certificates.ca);
    await Promise.all(
      names.map(async (name, index) => {
        const peerFolder = join(folder, name);
        await mkdir(join(peerFolder, PEER_FILES.data), { recursive: true, mode: 0o700 });
        await writeCertificate(peerFolder, certificates.peers[index] as PeerCertificate);
      }),
    );
  } finally {
    for (const { key } of certificates.peers) key.wipe();
  }
}

async function writeCertificate(folder: string, { certificate, key }: PeerCertificate): Promise<void> {
  await writeNewFile(join(folder, PEER_FILES.certificate), certificate);
  await key.expose((bytes) => writeNewFile(join(folder, PEER_FILES.key), bytes));
}

/** Allocates the peers' ports. API ports given in `ports` are used unchecked. Throws as `reserveFreePorts`. */
export async function allocatePeerPorts(
  names: readonly string[],
  ports?: readonly number[],
): Promise<readonly PeerPorts[]> {
  const freePorts = await reserveFreePorts(2 * names.length);
  return names.map((name, index) => ({
    name,
    port: ports?.[index] ?? (freePorts[2 * index] as number),
    clusterPort: freePorts[2 * index + 1] as number,
  }));
}

/** Writes the servers' configuration files, and a quorate.yaml for the cluster. */
export async function writeClusterConfigs(
  folder: string,
  allPorts: readonly PeerPorts[],
  settings: ServerConfigOptions,
): Promise<void> {
  await Promise.all(
    allPorts.map((peerPorts) =>
      replaceFile(join(folder, peerPorts.name, PEER_FILES.config), renderServerConfig(peerPorts, allPorts, settings)),
    ),
  );
  const peers = allPorts
    .map((peerPorts) => `      - { name: ${peerPorts.name}, address: '${formatPeerAddress(peerPorts)}' }\n`)
    .join('');
  const text = `# A temporary cluster on this machine.\nclusters:\n  rehearsal:\n    ca: ${CA_FILE}\n    peers:\n${peers}`;
  await replaceFile(join(folder, CLUSTER_CONFIG_FILE), text);
}

/** Matches a `seal` stanza as rehearsals write it, without nested blocks. */
export const SEAL_STANZA_PATTERN = /^seal "[^]*?^\}/gm;

/** Replaces all seal stanzas in the configuration of the peer in `folder`. */
export async function replaceSealStanzas(folder: string, stanzas: string): Promise<void> {
  const file = join(folder, PEER_FILES.config);
  await replaceFile(
    file,
    `${(await readTextFile(file)).replaceAll(SEAL_STANZA_PATTERN, '').trimEnd()}\n\n${stanzas}\n`,
  );
}

export interface PeerPorts {
  readonly name: string;
  readonly port: number;
  readonly clusterPort: number;
}

interface ServerConfigOptions {
  readonly flavour: ServerProduct;
  /** Declares an audit device in the configuration (OpenBao only; HashiCorp Vault enables them through the API). */
  readonly audit: boolean;
  /** HCL to insert at the top level (`extra`, `seal`) and inside the listener stanza (`listener`). */
  readonly seal: string;
  readonly extra: string;
  readonly listener: string;
  readonly restores: boolean;
  /** The names of the peers that get `retry_join` stanzas. */
  readonly joining: readonly string[];
}

/** File names in a peer's folder, which is its server's working directory. */
export const PEER_FILES = {
  config: 'server.hcl',
  certificate: 'tls.crt',
  key: 'tls.key',
  data: 'data',
  log: 'server.log',
  audit: 'audit.log',
} as const;

/**
 * Promotes a peer to a voter seconds after it joined. A single peer, and a cluster that restores snapshots, keep the
 * default intervals, because each run of autopilot can deadlock Vault's restore (docs/server-behaviour.md, L13).
 */
const FAST_AUTOPILOT = `  autopilot_reconcile_interval = "200ms"
  autopilot_update_interval = "100ms"
`;

/**
 * Renders one peer's configuration. Paths are relative to the peer's folder, so that the audit stanza is identical on
 * all peers: OpenBao's standbys refuse to serve if theirs differs from the active node's (observed on 2.7.2).
 */
function renderServerConfig(self: PeerPorts, allPeers: readonly PeerPorts[], options: ServerConfigOptions): string {
  const others = allPeers.filter((peer) => peer.name !== self.name);
  return `cluster_name = "rehearsal"
api_addr = "https://127.0.0.1:${self.port}"
cluster_addr = "https://127.0.0.1:${self.clusterPort}"
log_level = "info"
${options.flavour === 'vault' ? 'disable_mlock = true\n' : ''}
listener "tcp" {
  address = "127.0.0.1:${self.port}"
  cluster_address = "127.0.0.1:${self.clusterPort}"
  tls_cert_file = "${PEER_FILES.certificate}"
  tls_key_file = "${PEER_FILES.key}"
  ${options.listener}
}

storage "raft" {
  path = "${PEER_FILES.data}"
  node_id = "${self.name}"
  performance_multiplier = "1"
${others.length > 0 && !options.restores ? FAST_AUTOPILOT : ''}${options.joining.includes(self.name) ? others.map(renderRetryJoin).join('') : ''}}
${options.audit && options.flavour === 'openbao' ? renderAuditStanza() : ''}
${options.seal}
${options.extra}
`;
}

function renderRetryJoin(peer: PeerPorts): string {
  return `  retry_join {
    leader_api_addr = "https://127.0.0.1:${peer.port}"
    leader_ca_cert_file = "../ca.pem"
  }
`;
}

function renderAuditStanza(): string {
  return `
audit "file" "main" {
  options {
    file_path = "${PEER_FILES.audit}"
  }
}
`;
}
