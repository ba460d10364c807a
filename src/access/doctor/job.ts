import { randomBytes } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { fault, type Finding, ok, warning } from '../../core/finding.ts';
import { apiCall, endpointPath } from '../../vault/api/commands.ts';
import { refusal } from '../../vault/refusal.ts';
import { partOf } from '../../vault/responses.ts';
import { loginPath } from '../../vault/setup/logins.ts';
import { authorityOf } from '../certificate-logins.ts';
import { openCertificates } from '../certificate-keys.ts';
import type { IssuedKey } from '../keys.ts';
import { openSecretIds } from '../open-keys.ts';
import type { RoleKeys } from '../role-keys.ts';
import type { ClusterSession } from '../../vault/peer.ts';
import { tryLogin, withKey } from './login.ts';
import { findMissedPaths } from '../missed-paths.ts';
import { certificateResources, certificateRoles, ownName, resourcesOf } from '../resources.ts';
import type { AccessRole } from '../schema.ts';
import { attempt, compare, type ExamineRequest, SHORT } from './request.ts';
import { compareRights } from './rights.ts';
import { MadeTokens } from './tokens.ts';

/** Who has the keys that a doctor makes. */
const HOLDER = 'quorate access doctor';

/** A role for jobs: a key is issued, a login is tried, its rights are compared, and all is ended and looked up again. */
export async function examineJob(request: ExamineRequest, role: AccessRole): Promise<readonly Finding[]> {
  const { session, loaded, flavour, signal } = request;
  const isOver = (): boolean => signal.aborted;
  const paths = new Set([loginPath(role), endpointPath('readAclPolicy', { name: ownName(loaded.setup, role.name) })]);
  const abilities = { checksPolicies: false, limitsCertificates: false, limitsLifetimes: flavour === 'openbao' };
  const own = resourcesOf(loaded, abilities).filter(({ path }) => paths.has(path));
  const setup = await attempt('setup', async () => {
    const certificates = certificateRoles(loaded.setup).filter(({ name }) => name === role.name);
    for (const one of certificates) {
      const authority = (await authorityOf(session, one, signal)) ?? '';
      own.push(...certificateResources(loaded.setup, one, authority, flavour));
    }
    return compare(request, own);
  });
  if (isOver()) return setup;
  const findings = [...setup];

  let keys: RoleKeys | undefined;
  let key: IssuedKey | undefined;
  let way = request.given.get(role.name);
  if (way === undefined && (role.method === 'approle' || (role.method === 'cert' && role.authority !== undefined))) {
    findings.push(
      ...(await attempt('issue', async () => {
        keys = await openRole(session, role);
        const { keyTtl } = keys.role;
        const wanted = { holder: HOLDER, ttl: Math.min(SHORT, keyTtl === 0 ? SHORT : keyTtl), networks: [] };
        key = await keys.issue(() => Promise.resolve(wanted), {});
        way = withKey(keys, key.secret);
        return [ok('issue', `the server issued key ${key.accessor}`)];
      })),
    );
    if (key === undefined) return findings;
  } else if (way === undefined) {
    const what = role.method === 'cert' ? 'a client certificate' : 'a JWT from your CI system';
    findings.push(warning('login', `not tested: logging in requires ${what}`, 'Provide one with --try.'));
  }
  const tokens = new MadeTokens(session, key?.id ?? randomBytes(8).toString('hex'));
  try {
    let accessor: string | undefined;
    if (way !== undefined && !isOver()) {
      const own = way;
      findings.push(
        ...(await attempt('login', async () => {
          // What servers say of a wrong network they say of a missing method, too.
          if (keys === undefined && (await session.read(loginPath(role))) === null) {
            throw new QuorateError('lease-unknown', `${loginPath(role)} is not on the server`);
          }
          const login = await tryLogin(session.peer, tokens, own);
          accessor = login.accessor;
          return [login.finding];
        })),
      );
    }
    if (!isOver()) {
      findings.push(
        ...(await attempt('rights', async () => {
          accessor ??= await makeToken(request, role, tokens);
          const missed = await findMissedPaths(session, loaded.setup, [role], signal);
          return [
            ...(await compareRights(session, accessor, role.allow)),
            ...missed.map(({ text, values }) =>
              fault(
                'rights',
                `the role grants access to ${text}`,
                `Allow ${values} in the setup file, then run quorate access setup.`,
              ),
            ),
          ];
        })),
      );
    }
  } finally {
    key?.secret.wipe();
    findings.push(...(await end(keys, key, tokens)));
  }
  if (keys !== undefined && !isOver()) {
    const own = keys;
    findings.push(...(await attempt('leftovers', () => findLeftovers(own))));
  }
  return findings;
}

async function openRole(session: ClusterSession, { method, mount, name }: AccessRole): Promise<RoleKeys> {
  const at = { mount, role: name };
  const keys = method === 'approle' ? await openSecretIds(session, at) : await openCertificates(session, at);
  if (keys !== undefined) return keys;
  throw new QuorateError('lease-unknown', `quorate cannot issue keys for role ${name}`, {
    hint: 'Run quorate access setup to create the role from the setup file.',
  });
}

/** A token with the policies of the role, for one that nobody here can log in by. @returns its accessor. */
async function makeToken(
  { session, loaded }: ExamineRequest,
  { name }: AccessRole,
  tokens: MadeTokens,
): Promise<string> {
  const [method, path] = apiCall('tokenCreate');
  const body = {
    policies: [ownName(loaded.setup, name)],
    no_default_policy: true,
    renewable: false,
    ttl: `${SHORT}s`,
    display_name: 'quorate-access-doctor',
    meta: { key: tokens.mark },
  };
  const reply = await session.request(method, path, body, tokens.options);
  const { accessor } = partOf(reply, 'auth');
  if (reply.status === 200 && typeof accessor === 'string') {
    tokens.add(accessor);
    return accessor;
  }
  tokens.refused();
  throw refusal('the server', `POST ${path}`, reply, 'Log in as an administrator to compare capabilities.');
}

/** The key goes first: a login that is still under way then fails. */
async function end(
  keys: RoleKeys | undefined,
  key: IssuedKey | undefined,
  tokens: MadeTokens,
): Promise<readonly Finding[]> {
  const ofKey = await attempt('end', async () => {
    if (key !== undefined) await keys?.end(key.accessor);
    return [];
  });
  const ofTokens = await attempt('end', async () => {
    await tokens.end();
    return [];
  });
  const left = [...ofKey, ...ofTokens];
  return left.length > 0 ? left : [ok('end', 'all test credentials are revoked, as confirmed by the server')];
}

/** Keys of a doctor that was killed, and those that never end. */
async function findLeftovers(role: RoleKeys): Promise<readonly Finding[]> {
  const { at } = role;
  const keys = await role.list();
  const findings = keys.flatMap(({ accessor, holder, expires }) => {
    const fix = `quorate access key revoke ${at.role} ${accessor}`;
    if (expires === undefined)
      return [fault('key', `key ${accessor} of ${holder ?? 'an unknown holder'} never expires`, fix)];
    if (holder !== HOLDER) return [];
    const text = `key ${accessor} is from another run of this command and is valid until ${new Date(expires).toISOString()}`;
    return [warning('key', text, `If no other run is in progress: ${fix}`)];
  });
  return findings.length > 0
    ? findings
    : [ok('leftovers', `no leftover test keys among the role's ${keys.length} keys`)];
}
