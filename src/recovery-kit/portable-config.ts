import { basename, isAbsolute, resolve } from 'node:path';
import * as v from 'valibot';
import { formatClusterOrNamespaceName } from '../ceremony-protocol/cluster/cluster-access.ts';
import type { Config } from '../config/config.ts';
import { parseYamlDocument } from '../core/documents/yaml.ts';
import { SECRETS_FOLDER } from './format.ts';

/* Rewrites the paths of quorate.yaml, so that the file works in the kit's folder on another machine. */

/** A public file that quorate.yaml names, and that the kit holds a copy of. */
export interface SourceFile {
  readonly kind: 'roster' | 'certificate' | 'pgp-key' | 'signers';
  /** A noun phrase: `the roster of prod`. */
  readonly subject: string;
  readonly source: string;
  /** The path in the kit. */
  readonly path: string;
  /** The cluster or namespace of a roster. */
  readonly target?: string;
}

/** A secret file that quorate.yaml names, and that the kit must not hold. */
export interface SecretFile {
  readonly subject: string;
  readonly source: string;
  /** The path in a working copy of the kit. */
  readonly path: string;
}

type Settings = Record<string, unknown>;

export interface PortableConfig {
  /** The content of the kit's quorate.yaml. */
  readonly settings: Settings;
  readonly files: readonly SourceFile[];
  readonly secrets: readonly SecretFile[];
}

/** The auth settings that name a secret file, with the secret's name. */
const AUTH_SECRETS = {
  'secret-id-file': 'SecretID',
  'wrapped-secret-id-file': 'wrapped SecretID',
  'password-file': 'password',
  'file': 'token',
  'key': 'private key',
} as const;

const asSettings = (value: unknown): Settings =>
  typeof value === 'object' && value !== null ? (value as Settings) : {};
const listEntries = (value: unknown): [string, Settings][] =>
  Object.entries(asSettings(value)).map(([key, one]) => [key, asSettings(one)]);

export const getKitCaPath = (cluster: string): string => `ca/${cluster}.pem`;
export const getKitClientCertificatePath = (cluster: string): string => `certificates/${cluster}+client.pem`;
export const getKitClientKeyPath = (cluster: string): string => `${SECRETS_FOLDER}/${cluster}+client.key`;
export const getKitSecretIdPath = (cluster: string): string => `${SECRETS_FOLDER}/${cluster}.secret-id`;
export const getKitPgpKeyPath = (fingerprint: string): string => `keys/${fingerprint}.asc`;

/** Comments are dropped, because they may hold anything. Cluster names have no `+`, so paths cannot collide. */
export function createPortableConfig(config: Config): PortableConfig {
  const settings: Settings = parseYamlDocument(config.text, v.looseObject({}), { file: config.file });
  const paths = new PathRewriter(config.folder);
  for (const [name, cluster] of listEntries(settings['clusters'])) rewriteCluster(paths, name, cluster);
  for (const [wallet, { nodes }] of listEntries(settings['wallets'])) {
    for (const [name, node] of listEntries(nodes)) {
      const custodians = config.wallets[wallet]?.nodes[name]?.backup?.custodians ?? [];
      rewriteNode(paths, `${wallet}/${name}`, node, custodians);
    }
  }
  for (const [, { refuse }] of listEntries(settings['edge'])) {
    const { lists, countries } = asSettings(refuse);
    for (const [, list] of listEntries(lists)) paths.makeAbsolute(list, 'file');
    paths.makeAbsolute(asSettings(countries), 'database');
  }
  rewriteWatch(paths, asSettings(settings['watch']));
  rewriteReadiness(paths, asSettings(settings['readiness']));
  delete settings['records'];
  return { settings, files: paths.files, secrets: paths.secrets };
}

function rewriteCluster(paths: PathRewriter, name: string, cluster: Settings): void {
  paths.copy(cluster, 'ca', { kind: 'certificate', subject: `the CA of ${name}`, path: getKitCaPath(name) });
  paths.copy(cluster, 'client-certificate', {
    kind: 'certificate',
    subject: `the TLS client certificate for ${name}`,
    path: getKitClientCertificatePath(name),
  });
  paths.omit(cluster, 'client-key', `the TLS client key for ${name}`, getKitClientKeyPath(name));
  rewriteAuth(paths, asSettings(cluster['auth']), `the login to ${name}`, name);
  const namespaces = listEntries(cluster['namespaces']).map(([, one]) => [String(one['path']), one] as const);
  for (const [namespace, owner] of [[undefined, cluster] as const, ...namespaces]) {
    const target = formatClusterOrNamespaceName(name, namespace);
    const path = `rosters/${target.replaceAll('/', '+')}.yaml`;
    paths.copy(owner, 'roster', { kind: 'roster', subject: `the roster of ${target}`, path, target });
  }
  paths.makeAllAbsolute(cluster['snapshots']);
}

function rewriteAuth(paths: PathRewriter, auth: Settings, subject: string, stem: string): void {
  // Kubernetes mounts this file into the pod.
  if (auth['method'] === 'kubernetes') {
    paths.makeAbsolute(auth, 'file');
    return;
  }
  const path = `certificates/${stem}.pem`;
  paths.copy(auth, 'certificate', { kind: 'certificate', subject: `the certificate of ${subject}`, path });
  for (const [key, secret] of Object.entries(AUTH_SECRETS)) {
    const extension = key === 'file' ? 'token' : key.replace(/-file$/, '');
    paths.omit(auth, key, `the ${secret} of ${subject}`, `${SECRETS_FOLDER}/${stem}.${extension}`);
  }
}

function rewriteNode(
  paths: PathRewriter,
  name: string,
  node: Settings,
  custodians: readonly { readonly name: string; readonly pgp: { readonly fingerprint: string } }[],
): void {
  const stem = `wallet+${name.replace('/', '+')}`;
  paths.copy(asSettings(node['role']), 'certificate', {
    kind: 'certificate',
    subject: `the role certificate of ${name}`,
    path: `certificates/${stem}+role.pem`,
  });
  // A node's login files are on the node. Only a path that climbs out of the kit needs another form.
  const auth = asSettings(node['auth']);
  for (const key of [...Object.keys(AUTH_SECRETS), 'certificate']) {
    if (String(auth[key]).split('/').includes('..')) paths.makeAbsolute(auth, key);
  }
  const backup = asSettings(node['backup']);
  const entries = listEntries(backup['custodians']);
  for (const [index, { name: holder, pgp }] of custodians.entries()) {
    paths.copy(asSettings(entries[index]?.[1]['pgp']), 'file', {
      kind: 'pgp-key',
      subject: `the OpenPGP key of ${holder} for ${name}`,
      path: `keys/${stem}/${pgp.fingerprint}.asc`,
    });
  }
  paths.makeAllAbsolute(backup['copies']);
}

function rewriteWatch(paths: PathRewriter, watch: Settings): void {
  // No recovery needs these files, so their absence must not prevent a kit.
  paths.makeAllAbsolute(watch['logs']);
  for (const key of [...Object.keys(AUTH_SECRETS), 'certificate']) paths.makeAbsolute(asSettings(watch['auth']), key);
  for (const key of ['ca', 'token-file']) paths.makeAbsolute(asSettings(watch['alertmanager']), key);
}

function rewriteReadiness(paths: PathRewriter, readiness: Settings): void {
  paths.makeAbsolute(readiness, 'kit');
  const signers = asSettings(readiness['signers']);
  const used = new Set<string>();
  for (const [index, file] of Object.entries(signers)) {
    let name = basename(String(file)).replaceAll(/^\W|[^\w.-]/g, '_');
    while (used.has(name.toLowerCase())) name = `${name}+`;
    used.add(name.toLowerCase());
    paths.copy(signers, index, { kind: 'signers', subject: `the signers file ${name}`, path: `signers/${name}` });
  }
}

/** Replaces paths in the parsed settings, and lists the files that they named. */
class PathRewriter {
  readonly files: SourceFile[] = [];
  readonly secrets: SecretFile[] = [];
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  copy(owner: Settings, key: string, file: Omit<SourceFile, 'source'>): void {
    const source = this.#replace(owner, key, file.path);
    if (source !== undefined) this.files.push({ ...file, source });
  }

  omit(owner: Settings, key: string, subject: string, path: string): void {
    const source = this.#replace(owner, key, path);
    if (source !== undefined) this.secrets.push({ subject, source, path });
  }

  /** For a path, or a storage location, that stays outside the kit. */
  makeAbsolute(owner: Settings, key: string): void {
    const value = owner[key];
    if (typeof value === 'object') this.makeAbsolute(asSettings(value), 'folder');
    else if (typeof value === 'string' && !isAbsolute(value)) owner[key] = resolve(this.#folder, value);
  }

  makeAllAbsolute(list: unknown): void {
    for (const index of Object.keys(asSettings(list))) this.makeAbsolute(asSettings(list), index);
  }

  #replace(owner: Settings, key: string, path: string): string | undefined {
    const value = owner[key];
    if (typeof value !== 'string') return undefined;
    owner[key] = path;
    return resolve(this.#folder, value);
  }
}
