import { buildVaultClientEnv } from '../../vault/cluster/environment-variables.ts';
import { formatProxyUrlWithCredentials } from '../../vault/http/proxy.ts';
import { isTokenRejected, renewOwnToken, requestTokenLookupSelf } from '../../vault/auth/token-lifecycle.ts';
import type { CredentialProvider } from '../credential.ts';
import { IdempotencyKey, issueCredentialIdempotently } from '../idempotency.ts';
import { DEFAULT_TOKEN_TTL_MS, type CredentialProviderContext } from '../credential-provider-context.ts';
import { TokenOrLeaseRenewer } from '../token-and-lease-renewer.ts';
import { readEnvVarNameSetting, type SecretsEngineRoleRequest } from '../parse-role-option.ts';
import {
  wipeTransitToken,
  createTransitToken,
  type TransitToken,
  loadAndRenewTransitToken,
  revokeTransitToken,
} from './transit-token.ts';

/** Inherited variables that would send the token to another server or namespace. `AGENT_ADDR` overrides `ADDR`. */
const SERVER_VARIABLES = [
  ...['AGENT_ADDR', 'NAMESPACE', 'CACERT', 'CACERT_BYTES', 'CAPATH', 'SKIP_VERIFY', 'TLS_SERVER_NAME'],
  ...['CLIENT_CERT', 'CLIENT_KEY', 'PROXY_ADDR', 'HTTP_PROXY'],
].flatMap((name) => [`BAO_${name}`, `VAULT_${name}`]);

/** Provides a token that can use one key of the transit engine. @throws QuorateError `usage`. */
export function createTransitTokenProvider(
  spec: SecretsEngineRoleRequest,
  context: CredentialProviderContext,
): CredentialProvider {
  const { mount, role: keyName } = spec;
  const { login, tokenTtlMs: ttlMs = DEFAULT_TOKEN_TTL_MS, revokeTimeoutMs, warn } = context;
  const { settings, address } = login.current.session.peer;
  const serverVariables = buildVaultClientEnv(settings, address);
  const proxySecrets = settings.proxy?.credentials === undefined ? [] : [formatProxyUrlWithCredentials(settings.proxy)];
  const variable = readEnvVarNameSetting(spec, 'token');
  const key = IdempotencyKey.forRole(login.session, spec, context.idempotencyKey);

  return async ({ previous, ...options }) => {
    const token = await issueCredentialIdempotently<TransitToken>(key, {
      async restore({ token: text }) {
        if (previous !== undefined || typeof text !== 'string') return undefined;
        const stored = await loadAndRenewTransitToken(login.session, text, ttlMs, options);
        if (stored?.isFinal !== true) return stored;
        wipeTransitToken(stored);
        return undefined;
      },
      claim: () => ({ issue: () => createTransitToken(login.session, mount, keyName, ttlMs, options) }),
      serialize: ({ secret }) => ({ token: secret.exposeText() }),
      discard: (unstored) => revokeTransitToken(keyName, unstored, revokeTimeoutMs),
    });
    // A rejected renewal does not prove that the token is invalid, so the revocation uses the last confirmed expiry.
    let confirmedExpiry = token.expiresAt;
    const renewer = new TokenOrLeaseRenewer({
      subject: `the token for ${keyName}`,
      expiresAt: token.expiresAt,
      ...(token.isFinal ? { firstDelayMs: Infinity } : {}),
      async renew(renewOptions) {
        const renewal = await renewOwnToken(token.session, ttlMs, renewOptions);
        if (renewal.ttlMs > 0) confirmedExpiry = Date.now() + renewal.ttlMs;
        return renewal;
      },
      warn,
    });
    const text = token.secret.exposeText();
    const names = variable === undefined ? ['BAO_TOKEN', 'VAULT_TOKEN'] : [variable];
    return {
      kind: 'transit',
      name: `${mount}/${keyName}`,
      delivery: 'variables',
      variables: new Map([...serverVariables, ...names.map((name) => [name, text] as const)]),
      overriddenBy: SERVER_VARIABLES,
      secrets: [text, ...proxySecrets],
      lifetime: {
        get expiresAt() {
          return renewer.expiresAt;
        },
        ttlMs: token.expiresAt - Date.now(),
        renew: () => renewer.renew(),
      },
      check: async (signal) =>
        isTokenRejected(await requestTokenLookupSelf(token.session, { signal })) ? 'revoked' : 'current',
      async revoke({ isLast }) {
        renewer.stop();
        const revocation = await revokeTransitToken(keyName, { ...token, expiresAt: confirmedExpiry }, revokeTimeoutMs);
        if (isLast) await key?.clear();
        return revocation;
      },
    };
  };
}
