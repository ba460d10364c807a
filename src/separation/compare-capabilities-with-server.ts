import { createHash } from 'node:crypto';
import { mapConcurrent } from '../core/map-concurrent.ts';
import { QuorateError } from '../core/errors.ts';
import { writePath } from '../vault/api/commands.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';
import { getResponseData, parseAuthResponse } from '../vault/responses/parse.ts';
import { getStringListField } from './cluster-export/vault-api-reader.ts';
import { Acl, listCapabilityNames } from './policy/acl.ts';
import { CAPABILITY_BITS } from './policy/parse.ts';
import { isTemplatedPath } from './policy/template.ts';
import {
  buildTemplateCacheKey,
  renderTokenPolicyRules,
  type CapabilityProbe,
  renderPolicyRules,
} from './access-analysis/policy-evaluator.ts';
import {
  type SimulatedVaultToken,
  getPolicyName,
  getPolicyNamespace,
  type NamespacedPolicyName,
  type ClusterAccessModel,
} from './access-analysis/cluster-model.ts';
import type { WalletTopology } from './key-share-locations.ts';

/** The paths that were queried for one set of policies. */
export interface CapabilityQuery {
  readonly world: ClusterAccessModel;
  readonly credential: SimulatedVaultToken;
  readonly paths: ReadonlySet<string>;
}

interface CapabilityMismatch {
  readonly cluster: string;
  readonly policies: readonly string[];
  readonly path: string;
  readonly ours: readonly string[];
  readonly theirs: readonly string[];
}

export interface CapabilityComparison {
  readonly asked: number;
  readonly disagreements: readonly CapabilityMismatch[];
}

const MAX_CONCURRENT_QUERIES = 8;
const MAX_PATHS_PER_REQUEST = 200;

/**
 * Runs the queries through `sys/capabilities` on a dedicated server, and compares the results with quorate's. Policies
 * are loaded with their exported text into namespaces of the same names; templated ones are rendered first.
 * @throws QuorateError `server-error` if the server rejects a policy or namespace from an export.
 */
export async function compareCapabilitiesWithServer(
  session: PeerSession,
  questions: readonly CapabilityQuery[],
): Promise<CapabilityComparison> {
  const { flavour } = await session.peer.sealStatus();
  const loaded = new Map<string, Promise<string>>();
  const namespaces = new Map<string, Promise<void>>();
  const clusters = new Map<ClusterAccessModel, string>();
  for (const { world } of questions) if (!clusters.has(world)) clusters.set(world, `c${clusters.size}`);

  const enter = async (path: string): Promise<PeerSession> => {
    const parts = path.split('/').filter((part) => part !== '');
    for (const [index, part] of parts.entries()) {
      const parent = parts.slice(0, index).join('/');
      const own = `${parent}/${part}`;
      const made =
        namespaces.get(own) ??
        postOrThrow(session.inNamespace(parent), writePath('createNamespace', { name: part }), {}).then(
          () => undefined,
        );
      namespaces.set(own, made);
      await made;
    }
    return session.inNamespace(parts.join('/'));
  };

  const load = (home: PeerSession, where: string, name: string, text: () => string): Promise<string> => {
    const known = loaded.get(`${where} ${name}`);
    if (known !== undefined) return known;
    const made = postOrThrow(home, writePath('writeAclPolicy', { name }), { policy: text() }).then(() => name);
    loaded.set(`${where} ${name}`, made);
    return made;
  };

  const ask = async (question: CapabilityQuery): Promise<CapabilityMismatch[]> => {
    const { world, credential } = question;
    const keys = [...new Set([...credential.token, ...credential.identity])].filter((key) => world.policies.has(key));
    const places = new Set(keys.map(getPolicyNamespace));
    // A token has only policies of its own namespace, so policies from several namespaces are queried in the root.
    const place = places.size === 1 ? ([...places][0] ?? '') : '';
    const home = await enter(place);
    const prefix = clusters.get(world) ?? '';
    // One at a time, because several queries already run concurrently.
    const names = await mapConcurrent(keys, 1, (key) => {
      const rendered =
        getPolicyNamespace(key) !== place ||
        world.changed.has(key) ||
        usesEnterpriseCapabilities(world, key) ||
        (isTemplate(world, key) && (credential.entity ?? credential.isFree) !== undefined);
      const holder = createHash('sha256').update(buildTemplateCacheKey(credential)).digest('hex').slice(0, 32);
      const who = rendered ? `-${holder}` : '';
      const inner = rendered ? `-${getPolicyNamespace(key).replaceAll('/', '.')}` : '';
      const text = (): string =>
        rendered ? renderPolicyText(world, key, credential, place) : getExportedPolicyText(world, key);
      return load(home, place, `${prefix}-${getPolicyName(key)}${inner}${who}`.toLowerCase(), text);
    });
    if (names.length === 0) return [];
    const createPath = writePath('tokenCreate');
    const made = await postOrThrow(home, createPath, { policies: names, no_default_policy: true, type: 'batch' });
    const token = parseAuthResponse(made)?.token;
    const paths = [...question.paths].filter((path) => path.startsWith(place) && path.length > place.length);
    const acl = new Acl(
      renderTokenPolicyRules(world, credential).flatMap(({ rules }) => rules.filter((one) => one !== undefined)),
    );
    const found: CapabilityMismatch[] = [];
    for (let from = 0; from < paths.length; from += MAX_PATHS_PER_REQUEST) {
      const some = paths.slice(from, from + MAX_PATHS_PER_REQUEST);
      const body = { token, paths: some.map((path) => path.slice(place.length)) };
      const data = getResponseData({ body: await postOrThrow(home, writePath('capabilities'), body) });
      for (const path of some) {
        const theirs = getStringListField(data, path.slice(place.length)).sort();
        const ours = withoutEnterprise(listCapabilityNames(acl.forListing(path, flavour)));
        if (theirs.join() === ours.join()) continue;
        found.push({ cluster: world.export.cluster, policies: keys.map(getPolicyName), path, ours, theirs });
      }
    }
    return found;
  };
  const disagreements = (await mapConcurrent(questions, MAX_CONCURRENT_QUERIES, ask)).flat();
  return { asked: questions.reduce((sum, { paths }) => sum + paths.size, 0), disagreements };
}

async function postOrThrow(session: PeerSession, path: string, body: object): Promise<unknown> {
  const reply = await session.request('POST', path, body);
  if (reply.status >= 200 && reply.status < 300) return reply.body;
  throw new QuorateError(
    'server-error',
    `the temporary server returned status ${reply.status} for ${path}: ${reply.errors.join('; ')}`,
    { hint: 'The temporary server rejected a policy or namespace from the policy exports. Check its version.' },
  );
}

/** Capabilities that the free editions reject. They are excluded from the comparison. */
const ENTERPRISE_CAPABILITY_BITS = CAPABILITY_BITS.recover | CAPABILITY_BITS.subscribe;

function usesEnterpriseCapabilities(world: ClusterAccessModel, key: NamespacedPolicyName): boolean {
  return world.policies.get(key)?.rules.some(({ bits }) => (bits & ENTERPRISE_CAPABILITY_BITS) !== 0) === true;
}

function withoutEnterprise(words: readonly string[]): readonly string[] {
  const left = words.filter((word) => word !== 'recover' && word !== 'subscribe');
  return left.length === 0 ? ['deny'] : left;
}

function isTemplate(world: ClusterAccessModel, key: NamespacedPolicyName): boolean {
  return world.policies.get(key)?.rules.some(({ path }) => isTemplatedPath(path)) === true;
}

function getExportedPolicyText(world: ClusterAccessModel, key: NamespacedPolicyName): string {
  const own = world.namespace(getPolicyNamespace(key));
  return own?.policies.find(({ name }) => name.toLowerCase() === getPolicyName(key))?.text ?? '';
}

/** Renders a policy's parsed rules for one holder, with paths relative to the namespace `place`. */
function renderPolicyText(
  world: ClusterAccessModel,
  key: NamespacedPolicyName,
  credential: SimulatedVaultToken,
  place: string,
): string {
  const policy = world.policies.get(key);
  const rules = policy === undefined ? [] : renderPolicyRules(policy, credential).filter((rule) => rule !== undefined);
  const text = rules.map(({ namespace, path, bits }) => {
    const words = Object.entries(CAPABILITY_BITS).filter(([, bit]) => (bits & ~ENTERPRISE_CAPABILITY_BITS & bit) !== 0);
    const full = (namespace + path).slice(place.length);
    return `path ${JSON.stringify(full)} { capabilities = ${JSON.stringify(words.map(([word]) => word))} }`;
  });
  // A policy must not be empty.
  return text.length === 0 ? 'path "nothing" { capabilities = ["deny"] }' : text.join('\n');
}

/**
 * Collects a proof's distinct capability queries by credential, and adds the paths of all shares for each credential.
 */
export function collectCrossCheckQueries({ wallets }: WalletTopology): {
  readonly take: (world: ClusterAccessModel, probe: CapabilityProbe) => void;
  readonly all: () => readonly CapabilityQuery[];
} {
  const questions = new Map<SimulatedVaultToken, { readonly world: ClusterAccessModel; readonly paths: Set<string> }>();
  const sharesOn = (world: ClusterAccessModel): readonly string[] =>
    wallets.flatMap(({ name, nodes }) =>
      nodes
        .filter(({ cluster }) => cluster === world.export.cluster)
        .flatMap(({ namespace, mount }) =>
          ['data', 'metadata', 'delete', 'destroy'].map((what) => `${namespace}${mount}/${what}/${name}/envelopes`),
        ),
    );
  return {
    take: (world, { credential, path }) => {
      const known = questions.get(credential) ?? { world, paths: new Set(sharesOn(world)) };
      known.paths.add(path);
      questions.set(credential, known);
    },
    all: () => [...questions].map(([credential, { world, paths }]) => ({ credential, world, paths })),
  };
}
