import { X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { databaseTokenRoleName } from '../../../src/database/token-role.ts';
import { startBroker, type TestBroker } from '../../support/broker.ts';
import { callPeer, leaderIndex, reseal, startAll, unsealAll, waitForVoters } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { waitUntil } from '../../support/wait.ts';

/** A sealed node refuses a request at once. With `no-quorum` a request waits for an election, as in a slow failover. */
export type OutageKind = 'step-down' | 'kill' | 'seal' | 'no-quorum';

/** A time without an active node, in milliseconds since 1970. */
export interface Outage {
  readonly kind: OutageKind;
  readonly from: number;
  readonly to: number;
}

/** Longer than a lifetime, and than the maximum TTL of quorate's own token. */
const SEALED_LIFETIMES = 2.5;
const NO_QUORUM_LIFETIMES = 1.5;
const LOGIN_MAX_LIFETIMES = 1.5;
/** A TTL below the maximum, so that leases and tokens are renewed before they are replaced. */
const TTL_LIFETIMES = 0.8;

const POLICY = `
path "secret/data/app" { capabilities = ["read"] }
path "pki/issue/web" { capabilities = ["update"] }
path "pki/revoke-with-key" { capabilities = ["update"] }
path "ssh/sign/admin" { capabilities = ["update"] }`;

/** Three nodes and PostgreSQL, with engines and an AppRole whose credentials all last about one lifetime. */
export class ServiceCluster {
  readonly broker: TestBroker;
  readonly lifetimeMs: number;
  /** The value of `--login`. */
  login = '';
  #earlierAccessors: readonly string[] = [];

  private constructor(broker: TestBroker, lifetimeMs: number) {
    this.broker = broker;
    this.lifetimeMs = lifetimeMs;
  }

  static async start(lifetimeMs: number): Promise<ServiceCluster> {
    const seconds = (lifetimes: number): string => `${Math.round((lifetimes * lifetimeMs) / 1000)}s`;
    const [ttl, maxTtl] = [seconds(TTL_LIFETIMES), seconds(1)];
    const broker = await startBroker({ engine: 'postgresql', peers: 3 });
    const cluster = new ServiceCluster(broker, lifetimeMs);
    await Promise.all([waitForVoters(broker.live), cluster.#configure(ttl, maxTtl, seconds(LOGIN_MAX_LIFETIMES))]);
    return cluster;
  }

  async #configure(ttl: string, maxTtl: string, loginMaxTtl: string): Promise<void> {
    const post = (path: string, body: object = {}): Promise<unknown> => this.#request('POST', path, body);
    // `db setup` accepts no TTL below 10 s.
    await post('database/roles/read', { default_ttl: ttl, max_ttl: maxTtl });
    await post(`auth/token/roles/${databaseTokenRoleName('read')}`, { token_explicit_max_ttl: maxTtl });
    await post('sys/mounts/secret', { type: 'kv', options: { version: '2' } });
    await post('sys/mounts/pki', { type: 'pki' });
    await post('pki/root/generate/internal', { common_name: 'Trial root', key_type: 'ec', ttl: '24h' });
    await post('pki/roles/web', { allow_any_name: true, key_type: 'ec', key_bits: 256, ttl: maxTtl });
    await post('sys/mounts/ssh', { type: 'ssh' });
    await post('ssh/config/ca', { generate_signing_key: true, key_type: 'ed25519' });
    await post('ssh/roles/admin', { key_type: 'ca', allow_user_certificates: true, allowed_users: '*', ttl: maxTtl });
    await post('sys/policies/acl/service', { policy: POLICY });
    const role = 'auth/approle/role/service';
    const policies = ['service', 'quorate-db-read-login'];
    await post(role, { token_policies: policies, token_ttl: ttl, token_max_ttl: loginMaxTtl });
    const file = join(this.broker.folder, 'service.secret-id');
    await writeFile(file, String(at(await post(`${role}/secret-id`), 'secret_id')), { mode: 0o600 });
    const roleId = String(at(await this.#request('GET', `${role}/role-id`), 'role_id'));
    this.login = `approle,role-id=${roleId},secret-id-file=${file}`;
    await this.writeSetting('setting-0');
    this.#earlierAccessors = await this.#list('auth/token/accessors');
  }

  /** Sends a request with the root token to the active node. @returns the reply's data; undefined for a status of `absent`. */
  async #request(method: string, path: string, body?: object, absent: readonly number[] = []): Promise<unknown> {
    const { cluster, rootToken: token } = this.broker.live;
    const active = await waitUntil('a node is active', () => leaderIndex(cluster));
    const reply = await callPeer(cluster, active, method, path, { token, body });
    if (absent.includes(reply.status)) return undefined;
    if (reply.status >= 300)
      throw new Error(`${method} ${path} answered ${reply.status} ${JSON.stringify(reply.body)}`);
    return at(reply.body, 'data');
  }

  async #list(path: string): Promise<readonly string[]> {
    return (at(await this.#request('LIST', path, undefined, [404]), 'keys') ?? []) as readonly string[];
  }

  /** Retries, because a KV store of version 2 is ready only a moment after it is mounted or its node becomes active. */
  async writeSetting(setting: string): Promise<void> {
    await waitUntil('the KV store accepts a write', () =>
      this.#request('POST', 'secret/data/app', { data: { setting } }).then(
        () => true,
        () => false,
      ),
    );
  }

  /** Causes an outage, and returns when all three nodes are healthy again. */
  async causeOutage(kind: OutageKind): Promise<Outage> {
    const { live } = this.broker;
    const { cluster } = live;
    const readActiveTime = async (): Promise<unknown> => {
      const active = await leaderIndex(cluster);
      return active === undefined
        ? undefined
        : at((await callPeer(cluster, active, 'GET', 'sys/leader')).body, 'active_time');
    };
    const before = await readActiveTime();
    const from = Date.now();
    if (kind === 'step-down') await this.#request('PUT', 'sys/step-down');
    else if (kind === 'kill') await cluster.kill(await waitUntil('a node is active', () => leaderIndex(cluster)));
    else if (kind === 'no-quorum') {
      const active = await waitUntil('a node is active', () => leaderIndex(cluster));
      await cluster.kill(active);
      await cluster.kill((active + 1) % cluster.peers.length);
      await pause(NO_QUORUM_LIFETIMES * this.lifetimeMs);
      await startAll(cluster);
      await unsealAll(live);
    } else {
      await reseal(live);
      await pause(SEALED_LIFETIMES * this.lifetimeMs);
      await unsealAll(live);
    }
    // The same node may win the election.
    await waitUntil('a node has become active', async () => {
      const since = await readActiveTime();
      return typeof since === 'string' && since !== before && !since.startsWith('0001');
    });
    const to = Date.now();
    await startAll(cluster);
    await unsealAll(live);
    return { kind, from, to };
  }

  /** Lists the leases, tokens and certificates that were still valid at `time` and are not revoked. */
  async listValidCredentials(time: number): Promise<readonly string[]> {
    const valid = (await this.#list('sys/leases/lookup/database/creds/read')).map((id) => `the lease ${id}`);
    for (const accessor of await this.#list('auth/token/accessors')) {
      if (this.#earlierAccessors.includes(accessor)) continue;
      const token = await this.#request('POST', 'auth/token/lookup-accessor', { accessor }, [400, 403, 404]);
      if (token === undefined || Date.parse(String(at(token, 'expire_time'))) <= time) continue;
      valid.push(`a token of ${String(at(token, 'path'))}, created at ${String(at(token, 'issue_time'))}`);
    }
    for (const serial of await this.#list('pki/certs')) {
      const stored = await this.#request('GET', `pki/cert/${serial}`);
      const { ca, validToDate } = new X509Certificate(String(at(stored, 'certificate')));
      if (ca || validToDate.getTime() <= time || Number(at(stored, 'revocation_time')) > 0) continue;
      valid.push(`the certificate ${serial}`);
    }
    return valid;
  }

  async listDatabaseUsers(): Promise<readonly { readonly name: string; readonly hasExpired: boolean }[]> {
    const rows = await this.broker.database.sql(
      "SELECT rolname, rolvaliduntil < now() AS expired FROM pg_roles WHERE rolname LIKE 'app-%'",
    );
    return rows.map((row) => ({ name: String(at(row, 'rolname')), hasExpired: at(row, 'expired') === true }));
  }
}
