import type { Secret } from '../../core/secret.ts';
import type { ServerProduct, ProductSpecificEndpointName } from './server-product.ts';
import type { PeerSettings } from './peer-settings.ts';

/** What a call may be told beside its arguments. */
export interface VaultRequestOptions {
  /** Milliseconds until the call is given up (default: the client's). The server may still act on it. */
  readonly timeout?: number;
  /** Cancels the call; it then throws QuorateError `cancelled`. */
  readonly signal?: AbortSignal | undefined;
  /** Has the answer wrapped: it comes as a token, good for one opening within so many seconds. */
  readonly wrapTtl?: number | undefined;
  /** Query parameters, encoded by the client. */
  readonly query?: Readonly<Record<string, string>>;
  /**
   * Whether sending it twice does no harm; then it is sent again when a connection breaks. Default: GET and LIST may be,
   * nothing else. A GET that makes something (a database credential) may not.
   */
  readonly repeatable?: boolean;
  /**
   * What a write says in its header `Idempotency-Key`; by default one of its own. It stays the same where the write is
   * sent again, to whichever peer.
   */
  readonly idempotencyKey?: string;
  /** Called right before the first byte goes out: without it, the server has not seen the request. */
  readonly onSent?: () => void;
  /** Given the reply's bytes before they are parsed and wiped. */
  readonly onRaw?: (bytes: Uint8Array) => void;
  /** Whether a rate limit's refusal is the answer, in place of asking again until the time is up. */
  readonly impatient?: boolean;
  /** What was written before: a peer that has not followed so far is asked again for a while. This write is added. */
  readonly progress?: ReplicationIndex;
}

/** How far a cluster has come with somebody's last write, in the servers' own words (`X-Vault-Index`). */
export interface ReplicationIndex {
  index?: string;
}

/** `sys/seal-status`, which an unsealed, a sealed and an uninitialised server all answer without a token. */
export interface SealStatus {
  readonly flavour: ServerProduct;
  /** Empty where the listener hides it. */
  readonly version: string;
  /** `shamir`, or the name of the auto-unseal seal. */
  readonly type: string;
  readonly initialised: boolean;
  readonly sealed: boolean;
  /** Key shares in all and needed, as this peer last cached them (0 before init). */
  readonly shares: number;
  readonly threshold: number;
  /** Shares given in the unseal attempt under way, and its id (empty when none is). */
  readonly progress: number;
  readonly nonce: string;
  readonly migration: boolean;
  readonly recoverySeal: boolean;
  readonly storageType: string;
  /** Vault only, and only where true: the peer was removed from its Raft cluster, and refuses to unseal. */
  readonly removed?: true;
  /** Only while unsealed. */
  readonly clusterName?: string;
  readonly clusterId?: string;
}

export interface HealthStatus {
  /** The HTTP status: 200 active, 429 standby, 501 not initialised, 503 sealed, others as the server documents. */
  readonly status: number;
  readonly initialised: boolean;
  readonly sealed: boolean;
  readonly standby: boolean;
  /** The server's clock, milliseconds since 1970 UTC (whole seconds), and the local clock at half of the round trip. */
  readonly serverTime?: number;
  readonly localTime: number;
  /** Vault only: its edition, and whether a standby has heard from the active node lately. */
  readonly enterprise?: boolean;
  readonly reachesLeader?: boolean;
}

export interface LeaderStatus {
  readonly haEnabled: boolean;
  /** It leads, and serves as the leader. A single server without high availability does whenever it is unsealed. */
  readonly isSelf: boolean;
  /** Absent while there is no leader, and where the listener hides it (`redact_addresses`). */
  readonly leaderAddress?: string;
  /** When this peer became active (RFC 3339); a new value is a new leadership. Absent on standbys. */
  readonly activeTime?: string;
  readonly appliedIndex?: number;
  readonly committedIndex?: number;
}

export interface InitRequest {
  readonly shares: number;
  readonly threshold: number;
  /** Base64 of binary OpenPGP public keys, one a share, in order. Without them the server answers in clear. */
  readonly pgpKeys?: readonly string[];
  readonly rootTokenPgpKey?: string;
  /** Auto-unseal seals issue recovery shares instead of unseal shares; the fields above then mean these. */
  readonly recovery: boolean;
}

/** The reply to init, as the server sent it. It is the only copy there will ever be. */
export interface InitResponse {
  /**
   * The body's bytes, to be put on disk before anything else happens. With PGP keys it holds ciphertext only.
   * Should the server answer in an unknown shape, this is still what it sent, `shares` is empty and `rootToken` too.
   */
  readonly raw: Secret;
  /** Base64, one a share: an OpenPGP message, or with `pgpKeys` absent the share itself. */
  readonly shares: readonly Secret[];
  /** Base64 of an OpenPGP message, or the root token itself. */
  readonly rootToken: Secret;
}

/**
 * A reply to a request that needs no type of its own. Any HTTP status; `body` is parsed JSON or null.
 * Whole numbers beyond 2^53 in it are strings of their digits.
 */
export interface VaultResponse {
  readonly status: number;
  readonly body: unknown;
  /** The server's own error lines, shortened, with what looks like a token or share redacted. */
  readonly errors: readonly string[];
}

/** Bytes that may be too many for memory. `size` is what the server is told; other than so many is a fault. */
export interface UploadSource {
  readonly size: number;
  chunks(): AsyncIterable<Uint8Array>;
}

/** What came of a download, or was sent by an upload. */
export interface FileTransferDigest {
  /** 64 lower-case hexadecimal digits. */
  readonly sha256: string;
  /** Bytes. */
  readonly size: number;
}

export type HttpMethod = 'GET' | 'LIST' | 'POST' | 'PUT' | 'DELETE' | 'PATCH';

/**
 * A login on one server. Paths are API paths without `/v1/` and without a leading slash; each segment is
 * percent-encoded by the client; segments `.` and `..` and empty ones are refused (`usage`), so nothing in a name
 * changes what is called. A body may hold a `Secret` anywhere: it is sent as a JSON string.
 * A sealed server or namespace throws `sealed`.
 */
export interface PeerSession {
  readonly peer: Peer;
  /**
   * Sends one request with the session's token. Resolves for every HTTP status; throws when there was no reply.
   * A list is read to its last page and returned as one reply, or throws as `readAllListPages` does.
   */
  request(method: HttpMethod, path: string, body?: unknown, options?: VaultRequestOptions): Promise<VaultResponse>;
  /** `.data` of a GET; throws `denied` (403), `server-error` otherwise. `null` for 404. */
  read(path: string, options?: VaultRequestOptions): Promise<unknown>;
  /** The keys below a path (GET with `list=true`), empty for 404. */
  list(path: string, options?: VaultRequestOptions): Promise<readonly string[]>;
  /** POST: `.data` of the reply or null (204); throws `denied` or `server-error`. */
  write(path: string, body: unknown, options?: VaultRequestOptions): Promise<unknown>;
  delete(path: string, options?: VaultRequestOptions): Promise<void>;
  /**
   * GET of something that is no JSON and may be large (a snapshot), piece by piece into `sink`, which must keep no
   * piece. Sent once, with an hour's time where `options` name none. Whatever `sink` throws ends it.
   * @throws `denied`, `server-error`; `server-unreachable` when the reply was cut off.
   */
  download(
    path: string,
    sink: (chunk: Uint8Array) => Promise<void>,
    options?: VaultRequestOptions,
  ): Promise<FileTransferDigest>;
  /**
   * POST of something that is no JSON and may be large (a snapshot), piece by piece. Sent once, with an hour's time
   * where `options` name none. Whatever `source` throws ends it.
   * @returns the hash and size of what was sent, once the server has taken it.
   * @throws `denied`, `server-error`; `file-invalid` when `source` has not `size` bytes. Without a reply nobody knows
   *   whether it was taken.
   */
  upload(path: string, source: UploadSource, options?: VaultRequestOptions): Promise<FileTransferDigest>;
  /**
   * The same login in another namespace, named from the root; `''` is the root itself, where Raft, health, audit and the
   * ceremony lock are (OpenBao, or Vault Enterprise; elsewhere its requests
   * throw `server-unsupported`). It shares the token: closing one session closes the other.
   */
  inNamespace(namespace: string): PeerSession;
  /** The same login on another server of the same cluster. It has a copy of the token: close both. */
  at(peer: Peer): PeerSession;
  /** Wipes the token held here; it does not revoke it on the server. */
  close(): void;
}

/**
 * A login on a cluster. Writes, and what is read after them, go to the peer that leads; where another one was elected, to
 * that, and while there is none they wait. What must not be sent twice is sent again only when it was not sent, or when
 * the peer says that it could not take it.
 *
 * Where only one address is known, a standby's or a load balancer's, the servers pass writes on, and whichever answers a
 * read is asked until it has followed the last write, as far as it can tell (OpenBao from 2.7 on, Vault Enterprise).
 */
export interface ClusterSession extends PeerSession {
  /** That leads, as far as is known. */
  readonly peer: Peer;
  readonly inNamespace: (namespace: string) => ClusterSession;
  /** Another login there; the token is copied. */
  withToken(token: Secret): ClusterSession;
  /** The same request to each peer that does not lead. Without a reply where none came. */
  atOthers(
    method: HttpMethod,
    path: string,
    body?: unknown,
    options?: VaultRequestOptions,
  ): Promise<readonly { readonly peer: Peer; readonly reply: VaultResponse | undefined }[]>;
}

/**
 * One server of a cluster, spoken to directly and never through a load balancer.
 * All methods throw QuorateError: `server-unreachable`, `server-timeout`, `server-identity` (TLS or pin),
 * `server-redirect`, `server-response` (not what this API answers), `rate-limited`, `cancelled`; more where said.
 * Reads are retried on connection faults; nothing that gives a share or initialises ever is.
 */
export interface Peer {
  readonly name: string;
  readonly address: string;
  /** How it is reached. */
  readonly settings: PeerSettings;
  /** Whose seal it speaks of: empty for the server's own, else a namespace from the root on (`scopePeersToNamespace`). */
  readonly namespace: string;
  /** Where that seal is made, is closed, and takes shares: API paths from the root. */
  readonly initPath: string;
  readonly sealPath: string;
  readonly unsealPath: string;
  /** SHA-256 of the peer's leaf certificate (hex), once a TLS connection has been made. */
  readonly certificate: string | undefined;
  /** The name for which that certificate was verified. */
  readonly certificateName?: string | undefined;
  sealStatus(options?: VaultRequestOptions): Promise<SealStatus>;
  health(options?: VaultRequestOptions): Promise<HealthStatus>;
  /** @throws `sealed` while sealed. */
  leader(options?: VaultRequestOptions): Promise<LeaderStatus>;
  /**
   * `sys/init`. Sent once. @throws `already-initialised`; `server-error` when the server refused;
   * `init-reply-lost` when the request left and no whole reply came: the server may be initialised.
   */
  initialise(request: InitRequest, options?: VaultRequestOptions): Promise<InitResponse>;
  /**
   * Gives one share (its hexadecimal or base64 text's bytes). Sent once, never retried: after a fault read `sealStatus`.
   * @throws `shares-wrong` when the share completed the threshold and the set did not open the seal (progress is 0 again);
   * `share-invalid` when the server refused it as no share (nothing counted); `not-initialised`; `server-error`.
   */
  unseal(share: Secret, options?: VaultRequestOptions & { readonly migrate?: boolean }): Promise<SealStatus>;
  /** Drops the shares given so far. */
  resetUnseal(options?: VaultRequestOptions): Promise<SealStatus>;
  /** The path that serves `purpose` on this flavour. @throws `server-unsupported` when none does. */
  endpoint(purpose: ProductSpecificEndpointName): Promise<string>;
  /** A session with a token that the caller has; the token is copied. Without one, requests go without. */
  session(token?: Secret): PeerSession;
  /** Has the next request make a connection of its own. */
  reconnect(): void;
  /** Closes idle connections, and stops a pod's kubectl. The peer can be used again. */
  close(): void;
}
