import { atEnd } from './at-end.ts';
import { callPeer, initialisedCluster, type LiveCluster } from './cluster.ts';
import { at } from './http.ts';
import { FLAVOUR } from './server.ts';

/** The type of the seals of `autoSeal`. The free edition of Vault has no static seal. */
export const AUTO_SEAL = FLAVOUR === 'openbao' ? 'static' : 'transit';

/** A server with a transit engine, for the transit seals of other clusters. */
export interface KeyService {
  readonly live: LiveCluster;
  /** The seal stanza for `key`, without a token. */
  stanza(key: string, more?: string): string;
  /** Creates `key` where it is missing. @returns a token with the policy named after the key. */
  token(key: string): Promise<string>;
  /** Sets which operations the tokens of `key` may use. */
  allow(key: string, ...operations: readonly ('encrypt' | 'decrypt')[]): Promise<void>;
}

async function startKeyService(): Promise<KeyService> {
  const live = await initialisedCluster({ peers: 1, shares: 1, threshold: 1, audit: false });
  const { cluster, rootToken } = live;
  const post = async (path: string, body: unknown): Promise<unknown> => {
    const reply = await callPeer(cluster, 0, 'POST', path, { token: rootToken, body });
    if (reply.status >= 300) throw new Error(`the key service answered ${path} with ${JSON.stringify(reply.body)}`);
    return reply.body;
  };
  await post('sys/mounts/transit', { type: 'transit' });
  const allow: KeyService['allow'] = async (key, ...operations) => {
    const rules = operations.map((one) => `path "transit/${one}/${key}" { capabilities = ["update"] }`);
    await post(`sys/policies/acl/${key}`, { policy: ['# A seal.', ...rules].join('\n') });
  };
  const tokens = new Map<string, Promise<string>>();
  const create = async (key: string): Promise<string> => {
    await post(`transit/keys/${key}`, {});
    await allow(key, 'encrypt', 'decrypt');
    return String(at(await post('auth/token/create', { policies: [key], period: '24h' }), 'auth', 'client_token'));
  };
  return {
    live,
    allow,
    stanza: (key, more = '') =>
      `seal "transit" {\n  address = "${cluster.peers[0]?.address ?? ''}"\n  tls_ca_cert = "${cluster.caFile}"\n` +
      `  mount_path = "transit/"\n  key_name = "${key}"\n${more}}\n`,
    token(key) {
      const token = tokens.get(key) ?? create(key);
      tokens.set(key, token);
      return token;
    },
  };
}

let service: Promise<KeyService> | undefined;
atEnd(() => {
  service = undefined;
});

/** The key service of this test file. */
export const keyService = (): Promise<KeyService> => (service ??= startKeyService());

/** The stanza of a transit seal with the key `key` of `keyService`. @param more further lines of the stanza. */
export async function transitSeal(key: string, more = ''): Promise<string> {
  const keys = await keyService();
  return keys.stanza(key, `  token = "${await keys.token(key)}"\n${more}`);
}

/** The stanza of an auto-unseal seal that needs no HSM. Seals with another `id` have another key. */
export function autoSeal(id: string, more = ''): Promise<string> {
  if (AUTO_SEAL === 'transit') return transitSeal(id, more);
  const key = Buffer.from(id.padEnd(32, '.').slice(0, 32)).toString('base64');
  return Promise.resolve(`seal "static" {\n  current_key_id = "${id}"\n  current_key = "${key}"\n${more}}\n`);
}
