import { createHash, X509Certificate } from 'node:crypto';
import type { ExportedMount, ExportedRole } from '../model.ts';
import { type Answer, flagOf, listsOf, type Reader, textOf, textsOf } from './reader.ts';

/** The lists that each kind of login keeps below its mount, and what is on them. */
const LISTS: Readonly<Record<string, readonly (readonly [list: string, kind: ExportedRole['kind']])[]>> = {
  token: [['roles', 'token']],
  approle: [['role', 'role']],
  jwt: [
    ['role', 'role'],
    ['cel/role', 'cel'],
  ],
  oidc: [
    ['role', 'role'],
    ['cel/role', 'cel'],
  ],
  kubernetes: [['role', 'role']],
  cert: [['certs', 'cert']],
  userpass: [['users', 'user']],
  ldap: [
    ['users', 'user'],
    ['groups', 'group'],
  ],
  radius: [['users', 'user']],
  kerberos: [['groups', 'group']],
};

/** What a login must be. Everything else of a role stays where it is. */
const BOUND_TEXTS = [
  'bound_service_account_names',
  'bound_service_account_namespaces',
  'bound_service_account_namespace_selector',
  'bound_subject',
  'allowed_names',
  'allowed_common_names',
  'allowed_dns_sans',
  'allowed_email_sans',
  'allowed_uri_sans',
  'allowed_organizational_units',
  'required_extensions',
  'user_claim',
  'groups_claim',
];

/** Everything below one mount that hands out policies. A kind of login that is not known is noted as unread. */
export async function readRoles(
  reader: Reader,
  namespace: string,
  { path, type }: ExportedMount,
): Promise<readonly ExportedRole[]> {
  const lists = LISTS[type];
  const below = `auth/${path.replace(/\/$/, '')}`;
  if (lists === undefined) {
    reader.miss(namespace, below, `quorate does not know the auth method ${type}`);
    return [];
  }
  const roles = lists.map(([list, kind]) => {
    const from = `${below}/${list}`;
    // What a program in CEL hands out is known when it runs.
    if (kind === 'cel') return readPrograms(reader, namespace, path, from);
    return reader.readAll(namespace, from, async (answer, name) => {
      const id = type === 'approle' ? await reader.read(namespace, `${from}/${name}/role-id`) : undefined;
      return roleOf(answer, { mount: path, kind, name }, id === undefined ? '' : textOf(id, 'role_id'));
    });
  });
  return (await Promise.all(roles)).flat();
}

async function readPrograms(
  reader: Reader,
  namespace: string,
  mount: string,
  from: string,
): Promise<readonly ExportedRole[]> {
  const names = await reader.list(namespace, from);
  for (const name of names) reader.miss(namespace, `${from}/${name}`, 'its policies are decided by a program');
  return names.map((name) => roleOf({}, { mount, kind: 'cel', name }, ''));
}

function roleOf(answer: Answer, what: Pick<ExportedRole, 'mount' | 'kind' | 'name'>, roleId: string): ExportedRole {
  return {
    ...what,
    policies: [...new Set([...textsOf(answer, 'token_policies'), ...textsOf(answer, 'policies')])].sort(),
    noDefault: flagOf(answer, 'token_no_default_policy'),
    open: answer['bind_secret_id'] === false,
    ...(roleId === '' ? {} : { roleId }),
    bound: boundOf(answer),
    groups: what.kind === 'user' ? textsOf(answer, 'groups') : [],
    ...(what.kind === 'token' ? { token: tokenRole(answer) } : {}),
  };
}

function tokenRole(answer: Answer): NonNullable<ExportedRole['token']> {
  return {
    allowed: textsOf(answer, 'allowed_policies'),
    allowedGlobs: textsOf(answer, 'allowed_policies_glob'),
    disallowed: textsOf(answer, 'disallowed_policies'),
    disallowedGlobs: textsOf(answer, 'disallowed_policies_glob'),
    aliases: textsOf(answer, 'allowed_entity_aliases'),
    orphan: flagOf(answer, 'orphan'),
  };
}

function boundOf(answer: Answer): Record<string, string[]> {
  const bound: Record<string, string[]> = {};
  for (const key of BOUND_TEXTS) {
    const values = textsOf(answer, key);
    if (values.length > 0) bound[key] = values.sort();
  }
  const certificate = textOf(answer, 'certificate').trim();
  if (certificate !== '') {
    bound['certificate'] = [`sha256:${createHash('sha256').update(certificate).digest('hex')}`];
    bound['authority'] = [...trustedAuthorities(certificate)];
  }
  for (const [claim, values] of Object.entries(listsOf(answer, 'bound_claims')))
    bound[`claim ${claim}`] = values.sort();
  return bound;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** What certificates are known by: their keys (`key:`), and the names of those who signed them, or their own (`name:`). */
interface Marks {
  readonly own: readonly string[];
  readonly signers: readonly string[];
}

function sha256(value: string | Uint8Array): string {
  return createHash('sha256').update(value).digest('hex');
}

/** Undefined for what is no certificate. */
function marksOf(pem: string): Marks | undefined {
  try {
    const certificate = new X509Certificate(pem);
    const key = `key:${sha256(certificate.publicKey.export({ type: 'spki', format: 'der' }))}`;
    const { subject, issuer } = certificate;
    return {
      own: [key, `name:${sha256(subject)}`],
      // Who signed itself is known by its key, which no other has.
      signers: subject === issuer ? [key] : [key, `name:${sha256(issuer)}`],
    };
  } catch {
    return undefined;
  }
}

/** By what the authorities that a login trusts are known. */
function trustedAuthorities(pem: string): readonly string[] {
  const all = (pem.match(CERTIFICATE) ?? []).flatMap((one) => marksOf(one)?.own ?? []);
  return [...new Set(all)].sort();
}

/**
 * By what the authorities are known that stand behind the certificates of a PKI mount. All that is asked for needs no
 * permission. Undefined where the server does not tell.
 */
export async function signingAuthorities(
  reader: Reader,
  namespace: string,
  { path }: ExportedMount,
): Promise<readonly string[] | undefined> {
  const issuers = await reader.peek(namespace, `${path}issuers`, { list: 'true' });
  const answers =
    issuers === undefined
      ? [await reader.peek(namespace, `${path}cert/ca_chain`), await reader.peek(namespace, `${path}cert/ca`)]
      : await reader.each(textsOf(issuers, 'keys'), (id) => reader.peek(namespace, `${path}issuer/${id}/json`));
  if (answers.every((answer) => answer === undefined)) return issuers === undefined ? undefined : [];
  const chains = answers.flatMap((answer) =>
    answer === undefined ? [] : [textOf(answer, 'certificate'), ...textsOf(answer, 'ca_chain')],
  );
  const certificates = chains.flatMap((text) => text.match(CERTIFICATE) ?? []);
  return [...new Set(certificates.flatMap((one) => marksOf(one)?.signers ?? []))].sort();
}

/** Names that mean another machine in each place: every Kubernetes cluster calls itself so. */
const NEAR = /^(?:[^.]*|.*\.(?:svc|local|internal|localhost)|[\d.]+|\[.*\])$/i;

/** Whose tokens let in at a mount: none for a name that others have too, undefined where it is not told. */
export async function trustedIssuers(
  reader: Reader,
  namespace: string,
  { path, type }: ExportedMount,
): Promise<readonly string[] | undefined> {
  if (!['jwt', 'oidc', 'kubernetes'].includes(type)) return undefined;
  const config = await reader.peek(namespace, `auth/${path}config`);
  if (config === undefined) return undefined;
  return type === 'kubernetes' ? hostOf(config) : issuerOf(config);
}

function issuerOf(config: Answer): readonly string[] {
  const issuer = textOf(config, 'oidc_discovery_url') || textOf(config, 'bound_issuer');
  const keys = textsOf(config, 'jwt_validation_pubkeys').map((key) => `key:${sha256(key.trim())}`);
  return [...farName(issuer), ...keys];
}

function hostOf(config: Answer): readonly string[] {
  const authority = textOf(config, 'kubernetes_ca_cert').trim();
  return authority === '' ? farName(textOf(config, 'kubernetes_host')) : [`key:${sha256(authority)}`];
}

function farName(address: string): readonly string[] {
  if (!URL.canParse(address)) return [];
  const { host, hostname, pathname } = new URL(address);
  return NEAR.test(hostname) ? [] : [`issuer:${host}${pathname.replace(/\/+$/, '')}`];
}
