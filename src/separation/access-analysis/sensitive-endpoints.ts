import type { WalletNodeRef, WalletTopology, NodeShareLocation } from '../key-share-locations.ts';
import { CAPABILITY_BITS } from '../policy/parse.ts';
import { type ExportedMount, isLegacyPolicyExport } from '../cluster-policy-export-schema.ts';
import { ANY_NAME_PLACEHOLDER, type ApiPathPattern, parseApiPathPattern } from './path-patterns.ts';
import { ENTITY_ALIAS_PATHS, listPolicyRemovalRequestPatterns } from './deny-policy-removal/policy-removal-requests.ts';
import { listPolicyCaseVariants } from './name-case-variants.ts';
import { getPolicyName, getPolicyNamespace, type NamespacedRole, type ClusterAccessModel } from './cluster-model.ts';

export type ShareOperation = 'read' | 'overwrite' | 'destroy';

/** What a permission leads to. */
export type SensitiveEndpointEffect =
  | { readonly kind: 'node'; readonly node: WalletNodeRef; readonly power: ShareOperation }
  /** Every node whose store is in this namespace or below. */
  | { readonly kind: 'all'; readonly namespace: string; readonly powers: readonly ShareOperation[] }
  /** Gives itself whatever it wants there. */
  | { readonly kind: 'admin'; readonly namespace: string }
  /** Gives itself any policy that is there. */
  | { readonly kind: 'policies'; readonly namespace: string }
  /** Writes the text of a policy. */
  | { readonly kind: 'writes'; readonly namespace: string; readonly name: string }
  /** Edits policies, identities or roles, which may detach a deny: see `RemovableDenyRuleSearch`. */
  | { readonly kind: 'edits' }
  | { readonly kind: 'login'; readonly role: NamespacedRole }
  | { readonly kind: 'mount'; readonly accessor: string }
  /** Has certificates made by these authorities; by ones that are not known where there are none. */
  | { readonly kind: 'issues'; readonly mount: string; readonly signs: readonly string[] | undefined }
  | { readonly kind: 'entities'; readonly namespace: string }
  | { readonly kind: 'groups'; readonly namespace: string; readonly group?: string }
  /** Calls itself what it likes, where templates of policies ask for that. */
  | { readonly kind: 'renames' }
  /** Makes tokens with a part of its policies, or with others where it has sudo. */
  | { readonly kind: 'children'; readonly namespace: string; readonly orphan: boolean }
  | { readonly kind: 'role-token'; readonly role: NamespacedRole }
  /** Makes token roles; good for something where it can use one of them. */
  | { readonly kind: 'token-role'; readonly namespace: string }
  /** Makes ways to log in; good for something where it can write below one. */
  | { readonly kind: 'new-login'; readonly namespace: string }
  /** Moves mounts to where other rules of its own reach them. */
  | { readonly kind: 'remount'; readonly namespace: string };

/** A kind of request that matters. */
export interface SensitiveEndpoint {
  readonly path: ApiPathPattern;
  /** Any of these `CAN` bits, and sudo besides where the server wants that. */
  readonly bits: number;
  readonly sudo?: true;
  /** One of them has to be let through. */
  readonly parameters?: readonly string[];
  /** Names that are there: rules can treat them in other ways than any name. */
  readonly names?: readonly string[];
  /** False for a name in a rule that makes the rule none of this target's. */
  readonly about?: (name: string) => boolean;
  readonly effect: (name: string) => SensitiveEndpointEffect | undefined;
}

const ALL_OPERATIONS: readonly ShareOperation[] = ['read', 'overwrite', 'destroy'];
/** No login and no API changes these (OpenBao 2.7). */
const IMMUTABLE_POLICIES = new Set(['root', 'response-wrapping', 'control-group']);

/**
 * Every request that reaches a share on this cluster, or brings somebody nearer to one. Facts: OpenBao 2.7, the path
 * tables of `internal/vault` and of the auth methods, and what was tried on 2.7.2.
 */
export function listSensitiveEndpoints(
  world: ClusterAccessModel,
  { wallets }: WalletTopology,
): readonly SensitiveEndpoint[] {
  const nodes = wallets.flatMap((wallet) =>
    wallet.nodes
      .filter((node) => node.cluster === world.export.cluster)
      .map((node) => ({ ...node, wallet: wallet.name })),
  );
  const mounts = [...new Map(nodes.map((node) => [`${node.namespace}|${node.mount}`, node])).values()];
  return [
    ...nodes.flatMap(shareTargets),
    ...mounts.flatMap((node) => mountTargets(node, nodes)),
    ...rootTargets(world),
    ...world.export.namespaces.flatMap(({ path }) => namespaceTargets(world, path)),
  ];
}

/** The store of `createKvShareStore`: envelopes hold the shares; the statements beside them are public. */
function shareTargets(node: NodeShareLocation & { readonly wallet: string }): readonly SensitiveEndpoint[] {
  const base = `${node.namespace}${node.mount}`;
  const entry = `${node.wallet}/envelopes`;
  const ref = { wallet: node.wallet, node: node.name };
  const on = (path: string, bits: number, power: ShareOperation): SensitiveEndpoint => ({
    path: parseApiPathPattern(`${base}/${path}`),
    bits,
    effect: () => ({ kind: 'node', node: ref, power }),
  });
  return [
    on(`data/${entry}`, CAPABILITY_BITS.read, 'read'),
    // To create is no more than to add what is not there.
    on(`data/${entry}`, CAPABILITY_BITS.update | CAPABILITY_BITS.patch | CAPABILITY_BITS.recover, 'overwrite'),
    on(`data/${entry}`, CAPABILITY_BITS.delete, 'destroy'),
    on(`delete/${entry}`, WRITE_BITS, 'destroy'),
    on(`destroy/${entry}`, WRITE_BITS, 'destroy'),
    on(`metadata/${entry}`, CAPABILITY_BITS.delete, 'destroy'),
    // Its largest number of versions, and a time after which they go.
    on(`metadata/${entry}`, WRITE_OR_PATCH_BITS, 'destroy'),
  ];
}

function mountTargets(
  { namespace, mount, cluster }: NodeShareLocation,
  nodes: readonly (NodeShareLocation & { readonly wallet: string })[],
): readonly SensitiveEndpoint[] {
  const inside = nodes.filter((one) => one.cluster === cluster && one.namespace === namespace && one.mount === mount);
  return inside.flatMap(({ wallet, name }) => {
    const effect = (): SensitiveEndpointEffect => ({ kind: 'node', node: { wallet, node: name }, power: 'destroy' });
    return [
      { path: parseApiPathPattern(`${namespace}${mount}/config`), bits: WRITE_BITS, effect },
      { path: parseApiPathPattern(`${namespace}sys/mounts/${mount}`), bits: CAPABILITY_BITS.delete, effect },
      { path: parseApiPathPattern(`${namespace}sys/mounts/${mount}/tune`), bits: WRITE_BITS, effect },
    ];
  });
}

function rootTargets({ export: { server, namespaces } }: ClusterAccessModel): readonly SensitiveEndpoint[] {
  const all = (path: string, bits: number, powers: readonly ShareOperation[], sudo = true): SensitiveEndpoint => ({
    path: parseApiPathPattern(path),
    bits,
    ...(sudo ? { sudo: true as const } : {}),
    effect: () => ({ kind: 'all', namespace: '', powers }),
  });
  // A setting that could not be read is taken for the dangerous one.
  const raw =
    server?.rawStorage === false
      ? []
      : [
          all('sys/raw/{...}', CAPABILITY_BITS.read, ['read']),
          all('sys/raw/{...}', WRITE_OR_PATCH_BITS | CAPABILITY_BITS.delete, ['overwrite', 'destroy']),
        ];
  const audit = server?.auditByApi === false ? [] : [all('sys/audit/{...}', WRITE_BITS, ['read'])];
  return [
    ...raw,
    ...audit,
    all('sys/storage/raft/snapshot', WRITE_BITS, ['overwrite', 'destroy'], false),
    all('sys/storage/raft/snapshot-force', WRITE_BITS, ['overwrite', 'destroy'], false),
    all('sys/plugins/catalog/{...}', WRITE_BITS, ALL_OPERATIONS),
    ...namespaces.flatMap(({ path }): readonly SensitiveEndpoint[] => {
      const inside = namespaces.filter((one) => one.path.startsWith(path) && one.path !== path);
      return inside.flatMap((one) => {
        const below = one.path.slice(path.length, -1);
        const effect = (): SensitiveEndpointEffect => ({ kind: 'all', namespace: one.path, powers: ['destroy'] });
        return [
          { path: parseApiPathPattern(`${path}sys/namespaces/${below}`), bits: CAPABILITY_BITS.delete, effect },
          {
            path: parseApiPathPattern(`${path}sys/namespaces/${below}/delete-sealed`),
            bits: WRITE_BITS | CAPABILITY_BITS.delete,
            effect,
          },
        ];
      });
    }),
  ];
}

/**
 * Workflows (OpenBao 2.7) can carry a token of their own, which acts for whoever runs them, and which stands in their text
 * and in what a trace of them prints. Exports do not have them: who gets at them is taken for who has such a token.
 */
function workflowTargets(namespace: string): readonly SensitiveEndpoint[] {
  const on = (what: string, bits: number): SensitiveEndpoint => ({
    path: parseApiPathPattern(`${namespace}sys/workflows/${what}/{...}`),
    bits,
    effect: () => ({ kind: 'all', namespace, powers: ALL_OPERATIONS }),
  });
  return [on('execute', WRITE_BITS), on('trace', WRITE_BITS), on('manage', CAPABILITY_BITS.read | WRITE_OR_PATCH_BITS)];
}

function namespaceTargets(world: ClusterAccessModel, namespace: string): readonly SensitiveEndpoint[] {
  const own = world.namespace(namespace);
  if (own === undefined) return [];
  const at = (path: string): ApiPathPattern => parseApiPathPattern(namespace + path);
  const policyNames = own.policies.map(({ name }) => name);
  // Somebody can hold one that is not there: whoever writes it gives it to them.
  const heldNames = [...world.held].filter((key) => getPolicyNamespace(key) === namespace).map(getPolicyName);
  const writes = (name: string): SensitiveEndpointEffect | undefined =>
    IMMUTABLE_POLICIES.has(name.toLowerCase()) ? undefined : { kind: 'writes', namespace, name };
  // Of the ways to write a policy, this one wants it to be there.
  const patches = (name: string): SensitiveEndpointEffect | undefined =>
    policyNames.includes(name) ? writes(name) : undefined;
  const policies = (): SensitiveEndpointEffect => ({ kind: 'policies', namespace });
  const groups = (): SensitiveEndpointEffect => ({ kind: 'groups', namespace });
  const entities = (): SensitiveEndpointEffect => ({ kind: 'entities', namespace });
  const groupTargets = own.groups.flatMap(({ id, name }) =>
    [`identity/group/id/${id}`, `identity/group/name/${name}`].map((path): SensitiveEndpoint => {
      const effect = (): SensitiveEndpointEffect => ({ kind: 'groups', namespace, group: id });
      return { path: at(path), bits: WRITE_BITS, parameters: ['member_entity_ids', 'member_group_ids'], effect };
    }),
  );
  return [
    ...['sys/policies/acl/{...}', 'sys/policy/{...}'].map((path): SensitiveEndpoint => ({
      path: at(path),
      bits: WRITE_BITS,
      parameters: ['policy', 'rules'],
      names: [...new Set([...policyNames, ...heldNames])].flatMap((name) =>
        listPolicyCaseVariants(name, world.export.flavour),
      ),
      effect: writes,
    })),
    ...listPolicyRemovalRequestPatterns(own.auth.filter(({ type }) => type !== 'token').map(({ path }) => path)).map(
      ({ path, bits }): SensitiveEndpoint => ({ path: at(path), bits, effect: () => ({ kind: 'edits' }) }),
    ),
    // OpenBao from 2.6.1 on; the old path answers 405.
    {
      path: at('sys/policies/acl/{...}'),
      bits: CAPABILITY_BITS.patch,
      parameters: ['policy'],
      names: policyNames,
      effect: patches,
    },
    ...['entity', 'entity/id/{}', 'entity/name/{...}', 'group', 'group/id/{}', 'group/name/{...}'].map(
      (path): SensitiveEndpoint => ({
        path: at(`identity/${path}`),
        bits: WRITE_BITS,
        parameters: ['policies'],
        effect: policies,
      }),
    ),
    {
      path: at('identity/group'),
      bits: WRITE_BITS,
      parameters: ['member_entity_ids', 'member_group_ids'],
      effect: groups,
    },
    ...groupTargets,
    ...['group-alias', 'group-alias/id/{}'].map((path): SensitiveEndpoint => ({
      path: at(`identity/${path}`),
      bits: WRITE_BITS,
      effect: groups,
    })),
    ...ENTITY_ALIAS_PATHS.flatMap((path) => [path, `${path}/id/{}`]).map((path): SensitiveEndpoint => ({
      path: at(`identity/${path}`),
      bits: WRITE_BITS,
      effect: entities,
    })),
    { path: at('identity/entity/merge'), bits: WRITE_BITS, effect: entities },
    ...['entity', 'entity/id/{}', 'entity/name/{...}'].map((path): SensitiveEndpoint => ({
      path: at(`identity/${path}`),
      bits: WRITE_BITS,
      parameters: ['name', 'metadata'],
      effect: () => ({ kind: 'renames' }),
    })),
    ...(world.export.flavour === 'openbao' ? workflowTargets(namespace) : []),
    { path: at('sys/auth/{...}'), bits: WRITE_BITS, sudo: true, effect: () => ({ kind: 'new-login', namespace }) },
    // Writing below a way to log in that is not there leads nowhere by itself: it takes somebody who makes it.
    {
      path: at('auth/{...}'),
      bits: WRITE_BITS,
      about: (name) => !own.auth.some(({ path }) => `${name}/`.startsWith(path)),
      effect: () => undefined,
    },
    { path: at('sys/remount'), bits: WRITE_BITS, sudo: true, effect: () => ({ kind: 'remount', namespace }) },
    ...own.auth.flatMap((mount) => authMethodTargets(world, namespace, mount)),
    ...own.mounts.filter(({ type }) => type === 'pki').flatMap((mount) => pkiTargets(world, namespace, mount)),
  ];
}

const WRITE_OR_PATCH_BITS = CAPABILITY_BITS.create | CAPABILITY_BITS.update | CAPABILITY_BITS.patch;
const WRITE_BITS = CAPABILITY_BITS.create | CAPABILITY_BITS.update;

/** The requests below a way to log in that bring somebody nearer to a share. */
function authMethodTargets(
  world: ClusterAccessModel,
  namespace: string,
  { path, type, accessor }: { readonly path: string; readonly type: string; readonly accessor: string },
): readonly SensitiveEndpoint[] {
  const at = (below: string): ApiPathPattern => parseApiPathPattern(`${namespace}auth/${path}${below}`);
  const roles = world.roles.filter((role) => role.namespace === namespace && role.mount === path);
  const names = roles.map(({ name }) => name);
  const policies = (): SensitiveEndpointEffect => ({ kind: 'policies', namespace });
  const config = (): SensitiveEndpointEffect => ({ kind: 'mount', accessor });
  /** Writing what hands out policies, and what belongs to it. */
  const sets = (below: string, also: readonly string[] = []): readonly SensitiveEndpoint[] => [
    { path: at(below), bits: WRITE_OR_PATCH_BITS, parameters: ['token_policies', 'policies'], names, effect: policies },
    ...also.map((end): SensitiveEndpoint => ({
      path: at(`${below}/${end}`),
      bits: WRITE_OR_PATCH_BITS,
      names,
      effect: policies,
    })),
  ];
  const enters = (below: string, bits = WRITE_BITS): readonly SensitiveEndpoint[] =>
    roles.map((role) => ({ path: at(below.replace('{}', role.name)), bits, effect: () => ({ kind: 'login', role }) }));
  switch (type) {
    case 'token':
      return [
        { path: at('create'), bits: WRITE_BITS, effect: () => ({ kind: 'children', namespace, orphan: false }) },
        { path: at('create-orphan'), bits: WRITE_BITS, effect: () => ({ kind: 'children', namespace, orphan: true }) },
        ...roles.map((role): SensitiveEndpoint => ({
          path: at(`create/${role.name}`),
          bits: WRITE_BITS,
          effect: () => ({ kind: 'role-token', role }),
        })),
        // By a role that is not there, nothing, until somebody makes it.
        { path: at('create/{}'), bits: WRITE_BITS, effect: () => undefined },
        { path: at('roles/{}'), bits: WRITE_OR_PATCH_BITS, names, effect: () => ({ kind: 'token-role', namespace }) },
      ];
    case 'approle':
      return [
        ...sets('role/{}', ['policies']),
        ...enters('role/{}'),
        ...enters('role/{}/secret-id'),
        ...enters('role/{}/custom-secret-id'),
        ...enters('role/{}/bind-secret-id', WRITE_BITS | CAPABILITY_BITS.delete),
      ];
    case 'userpass':
      return [...sets('users/{}', ['policies']), ...enters('users/{}/password'), ...enters('users/{}')];
    case 'ldap':
    case 'radius':
      return [
        ...sets('users/{...}'),
        ...sets('groups/{...}'),
        { path: at('config'), bits: WRITE_OR_PATCH_BITS, effect: config },
      ];
    case 'kerberos':
      return [
        ...sets('groups/{...}'),
        { path: at('config'), bits: WRITE_OR_PATCH_BITS, effect: config },
        { path: at('config/ldap'), bits: WRITE_OR_PATCH_BITS, effect: config },
      ];
    case 'jwt':
    case 'oidc':
      return [
        ...sets('role/{}'),
        ...enters('role/{}'),
        ...sets('cel/role/{}').map(withoutParameters),
        { path: at('config'), bits: WRITE_OR_PATCH_BITS, effect: config },
      ];
    case 'kubernetes':
      return [
        ...sets('role/{}'),
        ...enters('role/{}'),
        { path: at('config'), bits: WRITE_OR_PATCH_BITS, effect: config },
      ];
    case 'cert':
      return [...sets('certs/{}'), ...enters('certs/{}')];
    default:
      // What it does with what is written there is not known.
      return [
        {
          path: at('{...}'),
          bits: WRITE_OR_PATCH_BITS,
          effect: (name) => (name.startsWith('login') ? undefined : policies()),
        },
      ];
  }
}

/** A program says what it hands out, by no parameter of that name. */
function withoutParameters({ parameters: _, ...target }: SensitiveEndpoint): SensitiveEndpoint {
  return target;
}

/** Every request by which a PKI mount signs a certificate. Facts: OpenBao 2.7, builtin/logical/pki. */
const PKI_SIGNING_PATHS = [
  'issue/{}',
  'sign/{}',
  'cel/issue/{}',
  'cel/sign/{}',
  // HashiCorp Vault Enterprise, by its documentation.
  'external-policy/{...}',
  // An account for ACME; and its settings, which say what server tells it where a name is.
  'acme/new-eab',
  'roles/{}/acme/new-eab',
  'config/acme',
  'sign-verbatim',
  'sign-verbatim/{}',
  'root/sign-intermediate',
  'root/sign-self-issued',
];
/** The same below `issuer/NAME/`. */
const ISSUER_SIGNING_PATTERN =
  /^[^/]+\/(?:issue|sign|sign-verbatim|sign-intermediate|sign-self-issued|external-policy|(?:roles\/[^/]+\/)?acme\/new-eab)(?:\/|$)/;

/** What a role of the mount refuses is left aside: whoever may issue there can be anybody whom such certificates let in. */
function pkiTargets(
  world: ClusterAccessModel,
  namespace: string,
  { path, signs }: ExportedMount,
): readonly SensitiveEndpoint[] {
  // An old export does not say it, which is a doubt of its own.
  if (isLegacyPolicyExport(world.export)) return [];
  const mount = `${namespace}${path}`;
  const effect = (): ReturnType<SensitiveEndpoint['effect']> => ({ kind: 'issues', mount, signs });
  return [
    ...PKI_SIGNING_PATHS.map((below): SensitiveEndpoint => ({
      path: parseApiPathPattern(mount + below),
      bits: WRITE_BITS,
      effect,
    })),
    {
      path: parseApiPathPattern(`${mount}issuer/{...}`),
      bits: WRITE_BITS,
      effect: (name) =>
        ISSUER_SIGNING_PATTERN.test(name) || name.endsWith(ANY_NAME_PLACEHOLDER) ? effect() : undefined,
    },
  ];
}

/** Whether certificates by these authorities let in. What is not known does. */
export function certRoleTrustsCa({ type, kind, bound }: NamespacedRole, signs: readonly string[] | undefined): boolean {
  if (type !== 'cert' || kind !== 'cert') return false;
  const trusted = bound['authority'];
  return signs === undefined || trusted === undefined || trusted.some((one) => signs.includes(one));
}
