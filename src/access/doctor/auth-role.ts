import { randomBytes } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { apiCall, endpointPath } from '../../vault/api/node-vault-commands.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseSection } from '../../vault/responses/parse.ts';
import { getAuthRolePath } from '../../vault/setup/auth-roles.ts';
import { readRoleCaCertificate } from '../cert-auth-roles.ts';
import { createClientCertificateManager } from '../client-certificates.ts';
import type { IssuedApiKey } from '../secret-ids.ts';
import { createSecretIdManager } from '../open-api-key-client.ts';
import type { ApiKeyManager } from '../api-key-client-interface.ts';
import type { ClusterSession } from '../../vault/cluster/peer.ts';
import { testRoleLogin, createApiKeyTestLogin } from './login.ts';
import { findInvalidKvPolicyPaths } from '../invalid-kv-policy-paths.ts';
import {
  buildCertAuthResources,
  listCertAuthRolesWithPkiIssuer,
  rolePolicyName,
  buildAuthRoleAndPolicyResources,
} from '../build-auth-roles-and-policies.ts';
import type { AuthRoleDefinition } from '../setup-file-schema.ts';
import {
  runCheckReportingErrorsAsFindings,
  compareWithSetupFile,
  type AuthRoleDiagnosticsRequest,
  TEST_CREDENTIAL_TTL_SECONDS,
} from './run-role-check.ts';
import { compareCapabilities } from './capabilities.ts';
import { TestTokenRevoker } from './test-token-cleanup.ts';

/** Owner name of the test keys. */
const TEST_KEY_OWNER = 'quorate access doctor';

/** Checks an auth role: issues a key, logs in, compares capabilities, then revokes everything and verifies that. */
export async function checkAuthRole(
  request: AuthRoleDiagnosticsRequest,
  role: AuthRoleDefinition,
): Promise<readonly Finding[]> {
  const { session, loaded, flavour, signal } = request;
  const isAborted = (): boolean => signal.aborted;
  const paths = new Set([
    getAuthRolePath(role),
    endpointPath('readAclPolicy', { name: rolePolicyName(loaded.setup, role.name) }),
  ]);
  const features = { checksPolicies: false, limitsCertificates: false, limitsLifetimes: flavour === 'openbao' };
  const own = buildAuthRoleAndPolicyResources(loaded, features).filter(({ path }) => paths.has(path));
  const setupFindings = await runCheckReportingErrorsAsFindings('setup', async () => {
    const certificates = listCertAuthRolesWithPkiIssuer(loaded.setup).filter(({ name }) => name === role.name);
    for (const one of certificates) {
      const authority = (await readRoleCaCertificate(session, one, signal)) ?? '';
      own.push(...buildCertAuthResources(loaded.setup, one, authority, flavour));
    }
    return compareWithSetupFile(request, own);
  });
  if (isAborted()) return setupFindings;
  const findings = [...setupFindings];

  let keys: ApiKeyManager | undefined;
  let key: IssuedApiKey | undefined;
  let loginMethod = request.testLogins.get(role.name);
  if (
    loginMethod === undefined &&
    (role.method === 'approle' || (role.method === 'cert' && role.authority !== undefined))
  ) {
    findings.push(
      ...(await runCheckReportingErrorsAsFindings('issue', async () => {
        keys = await openRole(session, role);
        const { keyTtlSeconds } = keys.role;
        const keyRequest = {
          holder: TEST_KEY_OWNER,
          ttl: Math.min(TEST_CREDENTIAL_TTL_SECONDS, keyTtlSeconds === 0 ? TEST_CREDENTIAL_TTL_SECONDS : keyTtlSeconds),
          networks: [],
        };
        key = await keys.issue(() => Promise.resolve(keyRequest), {});
        loginMethod = createApiKeyTestLogin(keys, key.secret);
        return [okFinding('issue', `the server issued key ${key.accessor}`)];
      })),
    );
    if (key === undefined) return findings;
  } else if (loginMethod === undefined) {
    const credential = role.method === 'cert' ? 'a client certificate' : 'a JWT from your CI system';
    findings.push(warningFinding('login', `not tested: logging in requires ${credential}`, 'Provide one with --try.'));
  }
  const tokens = new TestTokenRevoker(session, key?.id ?? randomBytes(8).toString('hex'));
  let lostToken: Finding | undefined;
  try {
    let accessor: string | undefined;
    if (loginMethod !== undefined && !isAborted()) {
      const own = loginMethod;
      findings.push(
        ...(await runCheckReportingErrorsAsFindings('login', async () => {
          // Servers give the same response for a disallowed network and a missing auth method.
          if (keys === undefined && (await session.read(getAuthRolePath(role))) === null) {
            throw new QuorateError('lease-unknown', `${getAuthRolePath(role)} does not exist on the server`);
          }
          const login = await testRoleLogin(session.peer, tokens, own);
          accessor = login.accessor;
          return [login.finding];
        })),
      );
      // A token from a `--try` login has no marker, so the cleanup cannot find it.
      if (key === undefined && tokens.hasLostResponses) lostToken = createLostTokenFinding(accessor !== undefined);
    }
    if (!isAborted()) {
      findings.push(
        ...(await runCheckReportingErrorsAsFindings('rights', async () => {
          accessor ??= await createTestToken(request, role, tokens);
          const invalidPaths = await findInvalidKvPolicyPaths(session, loaded.setup, [role], signal);
          return [
            ...(await compareCapabilities(session, accessor, role.allow)),
            ...invalidPaths.map(({ text, values }) =>
              errorFinding(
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
    findings.push(...(await revokeTestCredentials(keys, key, tokens, lostToken)));
  }
  if (keys !== undefined && !isAborted()) {
    const own = keys;
    findings.push(...(await runCheckReportingErrorsAsFindings('leftovers', () => findLeftovers(own))));
  }
  return findings;
}

async function openRole(session: ClusterSession, { method, mount, name }: AuthRoleDefinition): Promise<ApiKeyManager> {
  const at = { mount, role: name };
  const keys =
    method === 'approle' ? await createSecretIdManager(session, at) : await createClientCertificateManager(session, at);
  if (keys !== undefined) return keys;
  throw new QuorateError('lease-unknown', `quorate cannot issue API keys for role ${name}`, {
    hint: 'Run quorate access setup to create the role from the setup file.',
  });
}

/**
 * Creates a token with the role's policies, for a role that cannot be logged in to from here.
 * @returns its accessor.
 */
async function createTestToken(
  { session, loaded }: AuthRoleDiagnosticsRequest,
  { name }: AuthRoleDefinition,
  tokens: TestTokenRevoker,
): Promise<string> {
  const [method, path] = apiCall('tokenCreate');
  const body = {
    policies: [rolePolicyName(loaded.setup, name)],
    no_default_policy: true,
    renewable: false,
    ttl: `${TEST_CREDENTIAL_TTL_SECONDS}s`,
    display_name: 'quorate-access-doctor',
    meta: { key: tokens.mark },
  };
  const reply = await session.request(method, path, body, tokens.options);
  const { accessor } = getResponseSection(reply, 'auth');
  if (reply.status === 200 && typeof accessor === 'string') {
    tokens.add(accessor);
    return accessor;
  }
  tokens.refused();
  throw toResponseError(
    'the server',
    `POST ${path}`,
    reply,
    "Log in as a Vault administrator to compare the role's capabilities with the setup file.",
  );
}

/** Reports a token that cannot be revoked. A role that passed the login on a later attempt gets only a warning. */
const createLostTokenFinding = (hasLoggedIn: boolean): Finding =>
  (hasLoggedIn ? warningFinding : errorFinding)(
    'end',
    'a token from the --try login may still be valid: the outcome of a login request is unknown',
    "Wait until the role's ttl has passed, or find the token's accessor in the audit log and revoke the token.",
  );

/** Revokes the key before the tokens, so that a login still in progress fails. */
async function revokeTestCredentials(
  keys: ApiKeyManager | undefined,
  key: IssuedApiKey | undefined,
  tokens: TestTokenRevoker,
  lostToken: Finding | undefined,
): Promise<readonly Finding[]> {
  const keyErrors = await runCheckReportingErrorsAsFindings('end', async () => {
    if (key !== undefined) await keys?.end(key.accessor);
    return [];
  });
  const tokenErrors = await runCheckReportingErrorsAsFindings('end', async () => {
    await tokens.end();
    return [];
  });
  const errors = [...keyErrors, ...tokenErrors, ...(lostToken === undefined ? [] : [lostToken])];
  return errors.length > 0
    ? errors
    : [okFinding('end', 'all test credentials are revoked, as confirmed by the server')];
}

/** Finds test keys left by a killed run, and keys that never expire. */
async function findLeftovers(client: ApiKeyManager): Promise<readonly Finding[]> {
  const { at } = client;
  const keys = await client.list();
  const findings = keys.flatMap(({ accessor, holder, expires }) => {
    const fix = `quorate access key revoke ${at.role} ${accessor}`;
    if (expires === undefined)
      return [errorFinding('key', `key ${accessor} of ${holder ?? 'an unknown owner'} never expires`, fix)];
    if (holder !== TEST_KEY_OWNER) return [];
    const text = `test key ${accessor} is from another run of quorate access doctor and is valid until ${new Date(expires).toISOString()}`;
    return [warningFinding('key', text, `If quorate access doctor is not running elsewhere, revoke the key: ${fix}`)];
  });
  return findings.length > 0
    ? findings
    : [okFinding('leftovers', `no leftover test keys among the role's ${keys.length} keys`)];
}
