import { variablesFor } from '../../vault/environment.ts';
import { exposeProxyUrl } from '../../vault/http/proxy.ts';
import { isTokenRejected, renewSelf, requestSelf } from '../../vault/tokens.ts';
import type { Provider } from '../credential.ts';
import { IdempotencyKey, issueOnce } from '../idempotency.ts';
import { DEFAULT_TOKEN_TTL_MS, type ProviderContext } from '../provider-context.ts';
import { Renewer } from '../renewer.ts';
import { readVariableSetting, type RoleRequest } from '../role-request.ts';
import { closeKeyToken, createKeyToken, type KeyToken, openKeyToken, revokeKeyToken } from './transit-token.ts';

/** The caller's settings that would send the token to another server or namespace. An agent's address wins over `ADDR`. */
const SERVER_VARIABLES = [
  ...['AGENT_ADDR', 'NAMESPACE', 'CACERT', 'CACERT_BYTES', 'CAPATH', 'SKIP_VERIFY', 'TLS_SERVER_NAME'],
  ...['CLIENT_CERT', 'CLIENT_KEY', 'PROXY_ADDR', 'HTTP_PROXY'],
].flatMap((name) => [`BAO_${name}`, `VAULT_${name}`]);

/** Provides a token that can use one key of the transit engine. @throws QuorateError `usage`. */
export function transitProvider(spec: RoleRequest, context: ProviderContext): Provider {
  const { mount, role: keyName } = spec;
  const { login, tokenTtlMs: ttlMs = DEFAULT_TOKEN_TTL_MS, revokeTimeoutMs, warn } = context;
  const { settings, address } = login.current.session.peer;
  const server = variablesFor(settings, address);
  const proxySecrets = settings.proxy?.credentials === undefined ? [] : [exposeProxyUrl(settings.proxy)];
  const variable = readVariableSetting(spec, 'token');
  const key = IdempotencyKey.forRole(login.session, spec, context.idempotencyKey);

  return async ({ previous, ...options }) => {
    const token = await issueOnce<KeyToken>(key, {
      async restore({ token: text }) {
        if (previous !== undefined || typeof text !== 'string') return undefined;
        const stored = await openKeyToken(login.session, text, ttlMs, options);
        if (stored?.isFinal !== true) return stored;
        closeKeyToken(stored);
        return undefined;
      },
      claim: () => ({ issue: () => createKeyToken(login.session, mount, keyName, ttlMs, options) }),
      serialize: ({ secret }) => ({ token: secret.exposeText() }),
      discard: (unstored) => revokeKeyToken(keyName, unstored, revokeTimeoutMs),
    });
    // A rejected renewal does not prove that the token has ended, so the revocation uses the last confirmed expiry.
    let confirmedExpiry = token.expiresAt;
    const renewer = new Renewer({
      subject: `the token for ${keyName}`,
      expiresAt: token.expiresAt,
      ...(token.isFinal ? { firstDelayMs: Infinity } : {}),
      async renew(renewOptions) {
        const renewal = await renewSelf(token.session, ttlMs, renewOptions);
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
      variables: new Map([...server, ...names.map((name) => [name, text] as const)]),
      overriddenBy: SERVER_VARIABLES,
      secrets: [text, ...proxySecrets],
      lifetime: {
        get expiresAt() {
          return renewer.expiresAt;
        },
        ttlMs: token.expiresAt - Date.now(),
        renew: () => renewer.renew(),
      },
      check: async (signal) => (isTokenRejected(await requestSelf(token.session, { signal })) ? 'revoked' : 'current'),
      async revoke({ isLast }) {
        renewer.stop();
        const revocation = await revokeKeyToken(keyName, { ...token, expiresAt: confirmedExpiry }, revokeTimeoutMs);
        if (isLast) await key?.clear();
        return revocation;
      },
    };
  };
}
