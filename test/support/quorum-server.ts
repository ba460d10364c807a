import { randomBytes, randomUUID } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { QuorateError } from '../../src/core/errors.ts';
import { Secret } from '../../src/core/secret.ts';
import type { VaultRequest, VaultResponseWithTiming } from '../../src/vault/http/client.ts';
import { toUnsealError } from '../../src/vault/cluster/connect-peer.ts';
import { resolveEndpointPath } from '../../src/vault/cluster/server-product.ts';
import type { Peer } from '../../src/vault/cluster/peer.ts';
import { parseHealthStatus, parseLeaderStatus, parseSealStatus } from '../../src/vault/responses/parse.ts';
import { openPeerSession } from '../../src/vault/cluster/peer-session.ts';
import { encrypted } from './quorum-people.ts';
import { type Answer, type Body, DONE, no, ok, QuorumStorage, TOKEN_LENGTH } from './quorum-storage.ts';

/**
 * The servers of a cluster as far as ceremonies with shares ask them, in this process: their answers are those of OpenBao
 * 2.7.2. `test/ceremony/quorum/server-responses.ts` asks both. What depends on Raft, on the disk or on the order of its writes is
 * tested on real servers alone.
 */

const VERSION = '2.7.2';
const GENERATION = 'sys/generate-root-token';

/** What becomes of a request on its way; a reply that is lost has had its effect, and so has one that says 500. */
export type Mishap = 'request lost' | 'reply lost' | 'internal error';
export const MISHAPS: readonly Mishap[] = ['request lost', 'reply lost', 'internal error'];

/** An operation that takes shares, in the memory of one server. */
interface Operation {
  /** `sys/rotate/root` or another. */
  readonly path?: string;
  readonly nonce: string;
  given: string[];
  /** Of the root token. */
  readonly otp?: string;
  readonly n: number;
  readonly t: number;
  readonly keys: readonly string[];
  /** The new shares, once today's are complete, and those given of them. */
  made?: { readonly shares: readonly string[]; nonce: string; given: string[] };
}

/** What somebody else has started. */
export const theirs = (): Operation => ({
  ...{ path: 'sys/rotate/root', nonce: 'theirs', given: [], keys: [], n: 1, t: 1 },
});

interface Server {
  readonly name: string;
  sealed: boolean;
  given: string[];
  rotation: Operation | undefined;
  generation: Operation | undefined;
}

/** New shares in hexadecimal; the only one of a set has no x. */
function makeShares(count: number): readonly string[] {
  if (count === 1) return [randomBytes(32).toString('hex')];
  return Array.from({ length: count }, (_, index) =>
    randomBytes(33)
      .fill(index + 1, 32)
      .toString('hex'),
  );
}

interface Options {
  /** Default 1. */
  readonly peers?: number;
  /** Default true. */
  readonly initialised?: boolean;
  /** A seal of their own opens them, as soon as somebody has seen them sealed; people hold recovery shares. */
  readonly opensItself?: boolean;
}

export class QuorumServers {
  readonly servers: readonly Server[];
  readonly storage = new QuorumStorage();
  rootToken = '';
  /** What opens the cluster; nothing before its init. */
  live: { readonly shares: readonly string[]; readonly threshold: number } = { shares: [], threshold: 0 };
  /** Those that do not answer. */
  readonly down = new Set<Server>();
  /** How often the root key was rotated. */
  rootKeys = 0;
  /** Asked for each request that changes something, before a server gets it. */
  onRequest: (request: string) => Mishap | undefined = () => undefined;
  readonly #id = randomUUID();
  readonly #opensItself: boolean;
  #leader = 0;
  #elections = 0;
  #backup: Body | undefined;

  constructor({ peers = 1, initialised = true, opensItself = false }: Options = {}) {
    this.#opensItself = opensItself;
    this.servers = Array.from({ length: peers }, (_, index) => ({
      ...{ name: `peer-${index + 1}`, sealed: !initialised, given: [] },
      ...{ rotation: undefined, generation: undefined },
    }));
    if (!initialised) return;
    this.live = { shares: makeShares(3), threshold: 2 };
    this.rootToken = this.storage.makeToken(['root'], 'auth/token/create').token;
    this.storage.write('sys/auth/approle', { type: 'approle' });
  }

  get shares(): readonly string[] {
    return this.live.shares;
  }

  get threshold(): number {
    return this.live.threshold;
  }

  /** A login that may do all but what has to do with these paths. */
  login(lacks?: RegExp): string {
    return this.storage.makeToken(['ceremony'], 'auth/approle/login', (_, path) => lacks?.test(path) !== true).token;
  }

  get leader(): Server {
    return this.#at(this.#leader);
  }

  #at(index: number): Server {
    const server = this.servers[index];
    if (server === undefined) throw new Error(`there is no server ${index}`);
    return server;
  }

  /** Another server leads, and the one that did keeps what it has in memory. */
  lead(index = (this.#leader + 1) % this.servers.length): void {
    this.#leader = index;
    this.#elections += 1;
  }

  /** It is sealed then, and has forgotten everything; where it led, another one does, if there is one. */
  restart(index: number): void {
    const server = this.#at(index);
    Object.assign(server, { sealed: true, given: [], rotation: undefined, generation: undefined });
    const next = this.servers.findIndex(({ sealed }) => !sealed);
    if (index === this.#leader && next >= 0) this.lead(next);
  }

  /** As quorate speaks to them. */
  get peers(): readonly Peer[] {
    return this.servers.map((_, index) => this.peer(index));
  }

  /** @param pick behind a load balancer: which server gets a new connection. */
  peer(index: number, pick: () => number = () => index): Peer {
    const { name } = this.#at(index);
    let at = pick();
    const call = (request: VaultRequest): Promise<VaultResponseWithTiming> => this.#exchange(this.#at(at), request);
    const get = (path: string): Promise<VaultResponseWithTiming> => call({ method: 'GET', path });
    const unseal = async (body: Body): ReturnType<Peer['unseal']> => {
      const reply = await call({ method: 'POST', path: 'sys/unseal', body });
      if (reply.status !== 200) throw toUnsealError(name, reply);
      return parseSealStatus(name, reply.body, 'openbao');
    };
    const peer: Peer = {
      ...{ name, address: addressOf(index), namespace: '', certificate: undefined },
      settings: { name, address: addressOf(index) },
      ...{ initPath: 'sys/init', sealPath: 'sys/seal', unsealPath: 'sys/unseal' },
      sealStatus: async () => parseSealStatus(name, (await get('sys/seal-status')).body, 'openbao'),
      async health() {
        const { status, body } = await get('sys/health');
        return parseHealthStatus(name, status, body, Date.now());
      },
      async leader() {
        const { status, body } = await get('sys/leader');
        if (status === 503) throw new QuorateError('sealed', `${name} is sealed and knows no leader`);
        return parseLeaderStatus(name, body);
      },
      async initialise(body) {
        const reply = await call({ method: 'POST', path: 'sys/init', body }).catch((error: unknown) => {
          throw new QuorateError('init-reply-lost', String(error));
        });
        if (reply.status !== 200) throw new QuorateError('server-error', `${name} answered init with ${reply.status}`);
        const { data } = reply.body as { data: { keys_base64: readonly string[]; root_token: string } };
        return {
          raw: Secret.fromText(JSON.stringify(data)),
          shares: data.keys_base64.map((one) => Secret.fromText(one)),
          rootToken: Secret.fromText(data.root_token),
        };
      },
      unseal: (key) => unseal({ key }),
      resetUnseal: () => unseal({ reset: true }),
      endpoint: (purpose) => Promise.resolve(resolveEndpointPath({ flavour: 'openbao', version: VERSION }, purpose)),
      session: (token) =>
        openPeerSession(
          { peer, client: { call }, proveNamespaces: () => Promise.resolve() },
          token?.clone(),
          undefined,
        ),
      reconnect() {
        at = pick();
      },
      close: () => undefined,
    };
    return peer;
  }

  async #exchange(
    server: Server,
    { method, path, body, token, query, sink }: VaultRequest,
  ): Promise<VaultResponseWithTiming> {
    const mishap = method === 'GET' ? undefined : this.onRequest(`${method} ${path}`);
    const lost = new QuorateError('server-unreachable', 'the connection broke');
    if (mishap === 'request lost' || this.down.has(server)) throw lost;
    const answer = this.#answer(server, `${method} ${path}`, plain(body), token?.exposeText() ?? '', query ?? {});
    if (mishap === 'reply lost') throw lost;
    const { status, data, auth, errors = [] } = mishap === 'internal error' ? no(500, 'internal error') : answer;
    if (sink !== undefined) await sink(SNAPSHOT);
    const now = Date.now();
    return { status, body: { data, auth }, errors, sentAt: now, receivedAt: now };
  }

  #answer(server: Server, request: string, body: Body, token: string, query: Body): Answer {
    const [method = '', path = ''] = request.split(' ');
    switch (request) {
      case 'GET sys/seal-status': {
        const answer = ok(this.#sealStatus(server));
        if (this.#opensItself) server.sealed = false;
        return answer;
      }
      case 'GET sys/health':
        return this.#health(server);
      case 'POST sys/init':
        return this.#initialise(body);
      case 'POST sys/unseal':
        return this.#unseal(server, body);
    }
    if (server.sealed) return no(503, 'Vault is sealed');
    if (request === 'GET sys/leader') return ok(this.#leadership(server));
    if (/^auth\/[^/]+\/login/.test(path)) return this.storage.login(path, body);
    // The help of a path is for everybody.
    if (query['help'] === '1') return ok({});
    const refused = this.storage.refusal(token, method, path, query['list'] === 'true');
    if (refused !== undefined) return refused;
    // A standby rotates by itself, and passes everything else on.
    const [rotation] = /^sys\/rotate\/(?:root|recovery)/.exec(path) ?? [];
    if (rotation === 'sys/rotate/recovery' && !this.#opensItself) return no(400, 'recovery keys not supported');
    if (rotation !== undefined) return this.#rotate(server, method, rotation, path.slice(rotation.length), body);
    if (path.startsWith(GENERATION)) return this.#generate(this.leader, request, body);
    switch (request) {
      case 'POST sys/seal':
        this.restart(this.servers.indexOf(server));
        return DONE;
      case 'GET sys/audit':
        return ok({ 'file/': { type: 'file' } });
      case 'POST sys/audit-hash/file':
        return ok({ hash: `hmac-sha256:${'0'.repeat(64)}` });
      case 'GET sys/storage/raft/snapshot':
        return ok({});
      case 'GET sys/storage/raft/autopilot/state':
        return ok(this.#autopilot());
    }
    return this.storage.call(request, body, token);
  }

  #sealStatus({ sealed, given }: Server): Body {
    const { shares, threshold } = this.live;
    return {
      ...{ type: this.#opensItself ? 'static' : 'shamir', recovery_seal: this.#opensItself, version: VERSION },
      ...{ initialized: shares.length > 0, sealed, n: shares.length, t: threshold, migration: false },
      ...{ progress: given.length, nonce: given.length === 0 ? '' : 'unseal', storage_type: 'raft' },
      ...(sealed ? {} : { cluster_name: 'test', cluster_id: this.#id }),
    };
  }

  #health(server: Server): Answer {
    const standby = server !== this.leader;
    const state = { initialized: this.shares.length > 0, sealed: server.sealed, standby };
    const status = !state.initialized ? 501 : server.sealed ? 503 : standby ? 429 : 200;
    const time = { replication_performance_mode: 'disabled', server_time_utc: Math.floor(Date.now() / 1000) };
    return { status, data: { ...state, ...time } };
  }

  #leadership(server: Server): Body {
    const isSelf = server === this.leader;
    return {
      ...{ ha_enabled: true, is_self: isSelf, leader_address: addressOf(this.#leader) },
      // Long enough ago for nobody to wait for the one before it.
      ...(isSelf ? { active_time: new Date(Date.UTC(2026, 0, 1) + this.#elections * 1000).toISOString() } : {}),
      ...{ raft_applied_index: 1, raft_committed_index: 1 },
    };
  }

  /** As Raft sees them for some seconds yet, whatever becomes of one. */
  #autopilot(): Body {
    const servers = this.servers.map((one) => {
      const status = one === this.leader ? 'leader' : 'voter';
      return [one.name, { name: one.name, healthy: true, status, last_index: 1 }] as const;
    });
    const tolerance = Math.floor((servers.length - 1) / 2);
    return { healthy: true, failure_tolerance: tolerance, servers: Object.fromEntries(servers) };
  }

  #initialise({ shares, threshold }: Body): Answer {
    if (this.shares.length > 0) return no(400, 'Vault is already initialized');
    this.live = { shares: makeShares(Number(shares)), threshold: Number(threshold) };
    this.rootToken = this.storage.makeToken(['root'], 'auth/token/root').token;
    return ok({ keys_base64: this.shares.map(encrypted), root_token: encrypted(this.rootToken) });
  }

  #unseal(server: Server, { key, reset }: Body): Answer {
    if (reset === true) server.given = [];
    else if (server.sealed && !server.given.includes(String(key))) server.given.push(String(key));
    if (server.sealed && server.given.length >= this.threshold) {
      server.sealed = !this.#opens(server.given.splice(0));
      if (server.sealed) return no(400, 'invalid key: failed to decrypt keys: cipher: message authentication failed');
      // After a restart of all.
      if (this.leader.sealed) this.lead(this.servers.indexOf(server));
    }
    return ok(this.#sealStatus(server));
  }

  #opens(given: readonly string[]): boolean {
    return given.every((one) => this.shares.includes(one));
  }

  #rotate(server: Server, method: string, path: string, part: string, body: Body): Answer {
    const rotation = server.rotation?.path === path ? server.rotation : undefined;
    switch (`${method} ${part}`) {
      case 'POST ':
        this.rootKeys += 1;
        return DONE;
      case 'GET /init':
        return ok(this.#rotationStatus(rotation));
      case 'PUT /init': {
        if (rotation !== undefined) return no(400, 'rotation already in progress');
        const keys = (body['pgp_keys'] ?? []) as readonly string[];
        const size = { n: Number(body['secret_shares']), t: Number(body['secret_threshold']) };
        server.rotation = { path, nonce: randomUUID(), given: [], keys, ...size };
        return ok(this.#rotationStatus(server.rotation));
      }
      case 'DELETE /init':
        if (rotation !== undefined) server.rotation = undefined;
        return DONE;
      case 'GET /backup':
        return this.#backup === undefined ? no(400, 'no backed-up keys found') : ok(this.#backup);
      case 'DELETE /backup':
        this.#backup = undefined;
        return DONE;
      case 'PUT /update':
        return rotation === undefined ? no(400, 'no rotation in progress') : this.#update(server, rotation, body);
    }
    return rotation === undefined
      ? no(400, 'no rotation configuration found')
      : this.#verify(server, rotation, method, body);
  }

  #rotationStatus(rotation: Operation | undefined): Body {
    const { nonce = '', n = 0, t = 0, given = [], made } = rotation ?? {};
    const progress = { progress: given.length, required: this.threshold, verification_nonce: made?.nonce ?? '' };
    return { started: rotation !== undefined, nonce, n, t, ...progress };
  }

  #update(server: Server, rotation: Operation, body: Body): Answer {
    const { made, nonce, keys } = rotation;
    if (made !== undefined)
      return no(400, `rotation already finished; verification must be performed; "${made.nonce}"`);
    const refused = refusalOf(rotation, body, 'rotation', 400);
    if (refused !== undefined) return refused;
    if (rotation.given.length < this.threshold) return ok(this.#rotationStatus(rotation));
    if (!this.#opens(rotation.given.splice(0)))
      return no(400, 'failed to read root key: cipher: message authentication failed');
    if (this.#opensItself && rotation.path === 'sys/rotate/root') {
      // Nothing is issued, and nothing verified.
      server.rotation = undefined;
      this.rootKeys += 1;
      return ok({ complete: true, nonce, keys: null, keys_base64: null, verification_nonce: '' });
    }
    rotation.made = { shares: makeShares(rotation.n), nonce: randomUUID(), given: [] };
    const fingerprints = keys.map((key) => Buffer.from(key, 'base64').toString().toLowerCase());
    const messages = rotation.made.shares.map(encrypted);
    const byKey = Object.fromEntries(fingerprints.map((one, index) => [one, [messages[index]]]));
    this.#backup = { nonce, keys: {}, keys_base64: byKey };
    const issued = { keys: [], keys_base64: messages, pgp_fingerprints: fingerprints };
    return ok({ complete: true, nonce, ...issued, verification_nonce: rotation.made.nonce });
  }

  #verify(server: Server, { made, nonce, n, t }: Operation, method: string, body: Body): Answer {
    if (made === undefined) return ok({ started: false, nonce: '', n, t, progress: 0 });
    const begin = (): void => {
      Object.assign(made, { nonce: randomUUID(), given: [] });
    };
    if (method === 'DELETE') begin();
    if (method === 'PUT') {
      if (body['nonce'] !== made.nonce) return no(400, `incorrect nonce supplied; nonce for this is "${made.nonce}"`);
      // One that is given twice counts twice.
      made.given.push(String(body['key']));
      if (made.given.length >= t) {
        if (new Set(made.given).size < t || !made.given.every((one) => made.shares.includes(one))) {
          begin();
          return no(400, 'rotation verification failed; incorrect key shares supplied');
        }
        this.live = { shares: made.shares, threshold: t };
        this.rootKeys += 1;
        server.rotation = undefined;
        return ok({ complete: true, nonce });
      }
    }
    return ok({ started: true, nonce: made.nonce, n, t, progress: made.given.length });
  }

  #generate(server: Server, request: string, body: Body): Answer {
    const { generation } = server;
    switch (request) {
      case `PUT ${GENERATION}/attempt`:
        if (generation !== undefined) return no(400, 'root generation already in progress for this namespace');
        server.generation = { nonce: randomUUID(), given: [], keys: [], n: 1, t: 1, otp: textOf(body['otp']) };
        break;
      case `DELETE ${GENERATION}/attempt`:
        server.generation = undefined;
        return DONE;
      case `PUT ${GENERATION}/update`: {
        if (generation === undefined) return no(400, 'no root generation in progress');
        const refused = refusalOf(generation, body, 'root generation operation', 500);
        if (refused !== undefined) return refused;
        if (generation.given.length < this.threshold) break;
        if (!this.#opens(generation.given.splice(0)))
          return no(500, 'root generation aborted: unable to authenticate: cipher: message authentication failed');
        server.generation = undefined;
        return ok({ complete: true, nonce: generation.nonce, encoded_token: this.#generated(generation.otp ?? '') });
      }
    }
    const { nonce, given } = server.generation ?? { nonce: '', given: [] };
    const state = { started: server.generation !== undefined, nonce, progress: given.length };
    return ok({ ...state, required: this.threshold, otp: '', otp_length: TOKEN_LENGTH });
  }

  /** A root token under its one-time pad. */
  #generated(otp: string): string {
    const { token } = this.storage.makeToken(['root'], 'auth/token/root');
    const pad = Buffer.from(otp);
    const encoded = Buffer.from(token).map((byte, index) => byte ^ (pad[index] ?? 0));
    return Buffer.from(encoded).toString('base64').replaceAll('=', '');
  }
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');
const addressOf = (index: number): string => `https://127.0.0.1:${8200 + index}`;

/** Takes a share, or says what is wrong with it. */
function refusalOf(operation: Operation, { key, nonce }: Body, what: string, status: number): Answer | undefined {
  if (nonce !== operation.nonce)
    return no(status, `incorrect nonce supplied; nonce for this ${what} is "${operation.nonce}"`);
  if (operation.given.includes(String(key)))
    return no(status, `given key has already been provided during this ${what}`);
  operation.given.push(String(key));
  return undefined;
}

/** A body as the server reads it. */
function plain(body: unknown): Body {
  const fields = Object.entries((body ?? {}) as Body);
  return Object.fromEntries(fields.map(([key, value]) => [key, value instanceof Secret ? value.exposeText() : value]));
}

/** An archive with the last file that one has, which is all that is looked at. */
const SNAPSHOT = ((): Uint8Array => {
  const header = Buffer.alloc(512);
  header.write('SHA256SUMS.sealed');
  header.write('00000000000\0', 124);
  header.write('0', 156);
  header.write('ustar', 257);
  return gzipSync(Buffer.concat([header, Buffer.alloc(1024)]));
})();
