import { omitUndefined } from '../../core/omit-undefined.ts';
import { apiCall, endpointPath } from '../api/node-vault-commands.ts';
import { toUnsealError } from './connect-peer.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { ResponseFieldReader } from '../responses/field-reader.ts';
import { createReauthenticatingSession } from '../auth/reauthenticating-session.ts';
import type { LoginResult } from '../auth/login-request.ts';
import type {
  VaultRequestOptions,
  InitResponse,
  InitRequest,
  HttpMethod,
  Peer,
  VaultResponse,
  SealStatus,
  PeerSession,
} from './peer.ts';
import { unwrapResponseData, getResponseData } from '../responses/parse.ts';
import { Secret } from '../../core/secret.ts';
import { toResponseError } from '../responses/errors.ts';
import { isGatewayError } from '../http/retry-transient.ts';

/** Logs in on a server; the caller closes the session. */
export type PeerAuthenticator = (server: Peer) => Promise<LoginResult>;

/** A cluster's peers as seen from one namespace. */
export interface NamespacePeers {
  readonly peers: readonly Peer[];
  /** Logs in to one of these peers. The session's requests go to the namespace. */
  login(peer: Peer): Promise<PeerSession>;
}

/**
 * Scopes a cluster's peers to a sealable namespace. Seal status and unsealing apply to the namespace; clocks,
 * leadership and storage remain the server's. Sessions from `login` work in the namespace. With an empty `namespace`,
 * the peers are the servers themselves and sessions work in the root.
 *
 * A namespace's status and unsealing need a token in its parent (OpenBao 2.7.2: 403 without one), and a sealed
 * namespace accepts no logins. Logins therefore happen in the namespace `home`, and are kept until the peer is closed.
 */
export function scopePeersToNamespace(
  servers: readonly Peer[],
  namespace: string,
  { home, logIn }: { readonly home: string; readonly logIn: PeerAuthenticator },
): NamespacePeers {
  const namespacePath = trimSlashes(namespace);
  const logInAtHome: PeerAuthenticator = (server) => logIn(withHomeNamespace(server, home));
  const entries = servers.map((server) => {
    const peer =
      namespacePath === ''
        ? server
        : createNamespacePeer(server, namespacePath, async () => (await logInAtHome(server)).session);
    return { server, peer };
  });
  return {
    peers: entries.map(({ peer }) => peer),
    async login(peer) {
      const entry = entries.find((one) => one.peer === peer);
      if (entry === undefined) throw new QuorateError('bug', `${peer.name} is not a peer of this cluster`);
      const { session } = await logInAtHome(entry.server);
      // The sessions share one token: closing either closes both.
      const close = (): void => {
        session.close();
      };
      return { ...session.inNamespace(namespacePath), peer, close };
    },
  };
}

/** Converts `/team/a/` to `team/a`. */
function trimSlashes(namespace: string): string {
  return namespace.replace(/^\/+|\/+$/g, '');
}

/** Returns the same server with sessions that start in `namespace`, regardless of its settings. */
function withHomeNamespace(server: Peer, namespace: string): Peer {
  return {
    ...server,
    get certificate() {
      return server.certificate;
    },
    session: (token) => server.session(token).inNamespace(namespace),
  };
}

function createNamespacePeer(server: Peer, namespace: string, logIn: () => Promise<PeerSession>): Peer {
  const { name } = server;
  const segments = namespace.split('/');
  const child = segments.pop() ?? '';
  const parent = segments.join('/');
  const namespaceApiPath = endpointPath('readNamespace', { name: child });
  const fromRoot = parent === '' ? namespaceApiPath : `${parent}/${namespaceApiPath}`;
  let uuid: string | undefined;
  let lastStatus: SealStatus | undefined;

  /** The session in `home`. Logs in on first use, and again when the server no longer knows the token. */
  let homeSession: Promise<PeerSession> | undefined;
  const open = async (): Promise<PeerSession> => {
    homeSession ??= logIn().then((session) => createReauthenticatingSession(session, logIn));
    try {
      return await homeSession;
    } catch (error) {
      homeSession = undefined;
      throw error;
    }
  };

  /** Sends a request in the parent namespace. */
  const ask = async (
    method: HttpMethod,
    path: string,
    body?: unknown,
    options?: VaultRequestOptions,
  ): Promise<VaultResponse> => {
    // Fail first if namespaces are unsupported: Vault's free edition would act in the root namespace.
    await server.endpoint('namespaces');
    return (await open()).inNamespace(parent).request(method, path, body, options);
  };

  /** Returns the namespace's UUID, which is readable while sealed and differs for a new namespace of the same name. */
  const fetchUuid = async (options?: VaultRequestOptions): Promise<string> => {
    if (uuid !== undefined) return uuid;
    const response = await ask(...apiCall('readNamespace', { name: child }), undefined, options);
    if (response.status !== 200) throw toNamespaceError(name, 'GET', fromRoot, namespace, response);
    const reader = new ResponseFieldReader(unwrapResponseData(response.body));
    const fetchedUuid = reader.text('uuid');
    reader.settle(name, fromRoot);
    uuid = fetchedUuid;
    return fetchedUuid;
  };

  const parseStatus = async (status: SealStatus, body: unknown, options?: VaultRequestOptions): Promise<SealStatus> => {
    const reader = new ResponseFieldReader(unwrapResponseData(body));
    const seal = {
      type: reader.text('type'),
      initialised: reader.flag('initialized'),
      sealed: reader.flag('sealed'),
      shares: reader.count('n'),
      threshold: reader.count('t'),
      progress: reader.count('progress'),
      nonce: reader.text('nonce'),
    };
    reader.settle(name, `${fromRoot}/seal-status`);
    lastStatus = { ...status, ...seal, migration: false, recoverySeal: false, clusterId: await fetchUuid(options) };
    return lastStatus;
  };

  const sealStatus = async (options?: VaultRequestOptions): Promise<SealStatus> => {
    const status = await server.sealStatus(options);
    if (status.sealed || !status.initialised) {
      throw new QuorateError(
        'not-ready',
        `the server ${name} is ${status.initialised ? 'sealed' : 'not initialised'}`,
        {
          hint: 'Unseal the cluster before its namespaces: quorate unseal.',
        },
      );
    }
    const response = await ask(...apiCall('readNamespaceSealStatus', { name: child }), undefined, options);
    if (isMissing(response)) return { ...status, ...MISSING_NAMESPACE_STATUS };
    if (response.status !== 200) throw toNamespaceError(name, 'GET', `${fromRoot}/seal-status`, namespace, response);
    return parseStatus(status, response.body, options);
  };

  const unsealCall = async (
    body: Readonly<Record<string, unknown>>,
    options?: VaultRequestOptions,
  ): Promise<SealStatus> => {
    const status = lastStatus ?? (await sealStatus(options));
    const response = await ask(...apiCall('unsealNamespace', { name: child }), body, options);
    if (hasErrorText(response, 'post-unseal')) throw namespaceLoadError(name, namespace);
    if (response.status === 400) throw toUnsealError(name, response);
    if (response.status !== 200) throw toNamespaceError(name, 'PUT', `${fromRoot}/unseal`, namespace, response);
    return parseStatus(status, response.body, options);
  };

  const peer: Peer = {
    ...server,
    namespace,
    initPath: fromRoot,
    sealPath: `${fromRoot}/seal`,
    unsealPath: `${fromRoot}/unseal`,
    get certificate() {
      return server.certificate;
    },
    sealStatus,
    initialise: (request, options) =>
      createSealableNamespace({ name, namespace, child, fromRoot, ask }, request, options),
    unseal: (share, options = {}) => unsealCall({ key: share }, options),
    resetUnseal: (options) => unsealCall({ reset: true }, options),
    session: (token) => ({ ...server.session(token).inNamespace(namespace), peer }),
    close: () => {
      homeSession?.then(
        (session) => {
          session.close();
        },
        () => undefined,
      );
    },
  };
  return peer;
}

/** The status of a namespace that does not exist, reported as an uninitialised peer. */
const MISSING_NAMESPACE_STATUS = {
  type: 'shamir',
  initialised: false,
  sealed: true,
  shares: 0,
  threshold: 0,
  progress: 0,
  nonce: '',
  migration: false,
  recoverySeal: false,
} as const;

const LOST_SHARES_HINT =
  'Check whether the namespace was created. If so, its unseal key shares were in the lost response and cannot be recovered.';

interface NamespaceCreationContext {
  readonly name: string;
  readonly namespace: string;
  readonly child: string;
  readonly fromRoot: string;
  readonly ask: (
    method: HttpMethod,
    path: string,
    body?: unknown,
    options?: VaultRequestOptions,
  ) => Promise<VaultResponse>;
}

/**
 * Creates the namespace, which starts sealed. Its shares are returned once, in hexadecimal: OpenPGP messages if keys
 * were given.
 */
async function createSealableNamespace(
  { name, namespace, child, fromRoot, ask }: NamespaceCreationContext,
  { shares, threshold, pgpKeys }: InitRequest,
  options?: VaultRequestOptions,
): Promise<InitResponse> {
  const seal = `seal "shamir" {\n  shares = ${shares}\n  threshold = ${threshold}\n}`;
  const body = { seal, ...omitUndefined({ pgp_keys: pgpKeys }) };
  const state = { sent: false };
  let response: VaultResponse;
  try {
    response = await ask(...apiCall('createNamespace', { name: child }), body, {
      ...options,
      onSent: () => {
        state.sent = true;
      },
    });
  } catch (error) {
    if (!isQuorateError(error) || !state.sent) throw error;
    throw new QuorateError(
      'init-reply-lost',
      `the request to create namespace ${namespace} was sent to ${name}, but no response arrived`,
      { hint: LOST_SHARES_HINT },
    );
  }
  if (hasErrorText(response, 'cannot modify existing namespace')) {
    throw new QuorateError('already-initialised', `the namespace ${namespace} already exists`, {
      hint: 'If the namespace has its own seal, its key shares were issued when it was created. A seal cannot be added to an existing namespace.',
    });
  }
  // A proxy's error leaves open whether the server created the namespace. A 503 with an error text is a refusal.
  if (response.status === 503 ? response.errors.length === 0 : isGatewayError(response)) {
    throw toResponseError(name, `POST ${fromRoot}`, response, LOST_SHARES_HINT);
  }
  if (response.status !== 200) throw toNamespaceError(name, 'POST', fromRoot, namespace, response);
  const { key_shares: list } = getResponseData(response);
  const keys = Array.isArray(list) ? list.map(String) : [];
  return {
    raw: Secret.fromText(JSON.stringify(response.body)),
    shares: keys.map((hex) => Secret.fromText(Buffer.from(hex, 'hex').toString('base64'))),
    rootToken: Secret.fromText(''),
  };
}

/** `namespace "x/" doesn't exist` comes with 500, `namespace not found` (its parent) with 404 (OpenBao 2.7.2). */
function isMissing(response: VaultResponse): boolean {
  return (
    response.status !== 200 &&
    (hasErrorText(response, "doesn't exist") || hasErrorText(response, 'namespace not found'))
  );
}

function toNamespaceError(
  name: string,
  method: HttpMethod,
  path: string,
  namespace: string,
  response: VaultResponse,
): QuorateError {
  if (hasErrorText(response, 'not sealable')) {
    return new QuorateError('server-unsupported', `the namespace ${namespace} is not sealable`, {
      hint: 'This namespace is sealed and unsealed with the cluster. Only a namespace that was created with its own seal has key shares.',
    });
  }
  if (isMissing(response)) {
    return new QuorateError('server-error', `the namespace ${namespace} does not exist on ${name}`, {
      hint: 'Check the full path of the namespace. To create a sealable namespace, create its parent, then run quorate init.',
    });
  }
  if (response.status === 503) {
    return new QuorateError('not-ready', `${name}: a parent namespace of ${namespace} is sealed`, {
      hint: 'Unseal the parent first: quorate unseal --namespace PARENT.',
    });
  }
  const hint = `Use a token from the parent namespace whose policy allows this operation on ${path}.`;
  return toResponseError(name, `${method} ${path}`, response, response.status === 403 ? hint : undefined);
}

/**
 * Builds the error for correct shares when the namespace's contents cannot be loaded. This happens after a restart if
 * it contains a sealed namespace, whose mounts the server tries to read with the wrong key (OpenBao 2.7.2).
 */
function namespaceLoadError(name: string, namespace: string): QuorateError {
  return new QuorateError(
    'server-error',
    `the shares for ${namespace} are correct, but ${name} cannot load the namespace's contents`,
    {
      hint: "OpenBao 2.7.2 fails this way if the namespace contains another sealable namespace. Keep the data, and check the server's log.",
    },
  );
}

function hasErrorText(response: VaultResponse, text: string): boolean {
  return response.errors.some((line) => line.includes(text));
}
