import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { forged } from '../support/forge.ts';
import { at } from '../support/http.ts';
import type { CredentialServers } from './servers.ts';

/** One provider, as the lifecycle tests see it. A value is one line that identifies a credential. */
export interface ProviderCase {
  readonly name: string;
  /** @param brief whether the credential should last seconds. @param id unique for each run. */
  readonly options: (brief: boolean, id: string) => readonly string[];
  /** A shell command that prints the value. */
  readonly print: string;
  /** Whether the program can get the next credential in files. */
  readonly inFiles?: true;
  /** Whether that happens without any option. */
  readonly isRefreshed?: true;
  /** The part of a value that is secret. */
  readonly secret?: (value: string) => string;
  /** Absent if nothing can end the credential. */
  readonly isValid?: (servers: CredentialServers, value: string) => Promise<boolean>;
  /** Revokes it, as an operator would. */
  readonly revoke?: (servers: CredentialServers, value: string) => Promise<unknown>;
  /** Creates or changes a secret that does not expire. */
  readonly change?: (servers: CredentialServers, id: string, value: string) => Promise<unknown>;
  /** Whether it has a lease, which ends with the token that requested it. */
  readonly isLeased?: true;
  /** Whether its role has no brief TTL, so that a brief login has to end it. */
  readonly needsBriefLogin?: true;
  readonly isMissing?: boolean;
}

const whole = (value: string): string => value;
const lastWord = (value: string): string => value.split(' ').at(-1) ?? '';
const firstWord = (value: string): string => value.split(' ')[0] ?? '';
const jsonField = (name: string, file: string): string => `sed 's/.*"${name}":"\\([^"]*\\)".*/\\1/' "${file}"`;

const databaseUser = {
  secret: lastWord,
  isLeased: true,
  isValid: async ({ broker }, value) =>
    (await broker.database.sql(`SELECT 1 FROM pg_roles WHERE rolname = '${firstWord(value)}'`)).length === 1,
} as const satisfies Partial<ProviderCase>;
const role = (brief: boolean): string => (brief ? 'write' : 'read');

const serialOf = (value: string): string =>
  new X509Certificate(Buffer.from(firstWord(value), 'base64')).serialNumber
    .toLowerCase()
    .replaceAll(/(..)(?=.)/g, '$1:');
const certificate = {
  secret: (value) => Buffer.from(lastWord(value), 'base64').toString().split('\n')[1] ?? '',
  async isValid({ admin }, value) {
    const { validToDate } = new X509Certificate(Buffer.from(firstWord(value), 'base64'));
    const revokedAt = at(await admin('GET', `pki/cert/${serialOf(value)}`), 'data', 'revocation_time');
    return validToDate.getTime() > Date.now() && revokedAt === 0;
  },
  revoke: ({ admin }, value) => admin('POST', 'pki/revoke', { serial_number: serialOf(value) }),
} as const satisfies Partial<ProviderCase>;
const certificateRole = (brief: boolean): string => `web,common-name=app.internal,ttl=${brief ? '6s' : '30m'}`;

const kv = {
  secret: whole,
  change: ({ admin }, id, value) => admin('POST', `secret/data/${id}`, { data: { value } }),
} as const satisfies Partial<ProviderCase>;
const WATCH = ['--watch', '--watch-interval', '1s'];

export const KUBERNETES = {
  server: forged('kubernetes', 'kube-apiserver') ?? '',
  etcd: forged('kubernetes', 'etcd') ?? '',
};

export const PROVIDER_CASES: readonly ProviderCase[] = [
  {
    name: 'db exec',
    ...databaseUser,
    options: (brief) => ['db', 'exec', role(brief)],
    print: 'echo "$PGUSER $PGPASSWORD"',
  },
  {
    name: '--db',
    ...databaseUser,
    inFiles: true,
    options: (brief) => ['exec', '--db', role(brief), '--file', 'json'],
    print: `echo "$(${jsonField('username', '$DATABASE_LOGIN_FILE')}) $(${jsonField('password', '$DATABASE_LOGIN_FILE')})"`,
  },
  {
    name: '--read',
    ...databaseUser,
    inFiles: true,
    options: (brief) => ['exec', '--read', `database/creds/${role(brief)},prefix=DB_,as=file`],
    print: 'echo "$(cat "$DB_USERNAME") $(cat "$DB_PASSWORD")"',
  },
  { name: '--kv', ...kv, options: (_, id) => ['exec', '--kv', `secret/${id}`, ...WATCH], print: 'echo "$VALUE"' },
  {
    name: '--kv-file',
    ...kv,
    inFiles: true,
    options: (_, id) => ['exec', '--kv-file', `secret/${id}`, ...WATCH],
    print: 'cat "$VALUE"',
  },
  {
    name: '--cert',
    ...certificate,
    inFiles: true,
    isRefreshed: true,
    options: (brief) => ['exec', '--cert', certificateRole(brief)],
    print: 'echo "$(base64 -w0 "$TLS_CERT_FILE") $(base64 -w0 "$TLS_KEY_FILE")"',
  },
  {
    name: '--cert as=variables',
    ...certificate,
    options: (brief) => ['exec', '--cert', `${certificateRole(brief)},as=variables`],
    print: 'echo "$(echo "$TLS_CERT" | base64 -w0) $(echo "$TLS_KEY" | base64 -w0)"',
  },
  {
    name: '--ssh',
    inFiles: true,
    isRefreshed: true,
    options: (brief) => ['exec', '--ssh', `admin,principal=deploy,key-type=ed25519,ttl=${brief ? '6s' : '30m'}`],
    print: 'ssh-add -L | grep cert-v01 | tail -n 1 | cut -d" " -f2',
    isValid: ({ agents }, value) =>
      Promise.resolve(
        agents().some((socket) => {
          const env = { PATH: process.env['PATH'], SSH_AUTH_SOCK: socket };
          return spawnSync('ssh-add', ['-L'], { env, encoding: 'utf8' }).stdout.includes(value);
        }),
      ),
  },
  {
    name: '--transit',
    options: (brief) => ['exec', '--transit', brief ? 'brief' : 'payments'],
    print: 'echo "$BAO_TOKEN"',
    secret: whole,
    isValid: async ({ request }, token) =>
      (await request('GET', 'auth/token/lookup-self', undefined, token)).status === 200,
    revoke: ({ admin }, token) => admin('POST', 'auth/token/revoke', { token }),
  },
  {
    name: '--kubernetes',
    isMissing: KUBERNETES.server === '' || KUBERNETES.etcd === '',
    isLeased: true,
    needsBriefLogin: true,
    options: () => ['exec', '--kubernetes', 'reader,namespace=apps'],
    print: jsonField('token', '$KUBECONFIG'),
    secret: whole,
    // The API server caches a token's validity for some seconds, and not the account's existence.
    async isValid({ kubernetes }, token) {
      const claims: unknown = JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString());
      const account = String(at(claims, 'kubernetes.io', 'serviceaccount', 'name'));
      return (await kubernetes?.send('GET', `/api/v1/namespaces/apps/serviceaccounts/${account}`))?.status === 200;
    },
  },
];
