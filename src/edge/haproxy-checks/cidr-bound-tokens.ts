import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { retry } from '../../core/retry.ts';
import { Secret } from '../../core/secret.ts';
import { apiCall, readPath, writePath } from '../../vault/api/node-vault-commands.ts';
import type { VaultResponse } from '../../vault/cluster/peer.ts';
import { parseAuthResponse } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { checkAuditLogClientAddress } from './audit-log.ts';
import { describeHaproxyResponse, hasHttpStatus, isInconclusiveResponse } from './haproxy-http-client.ts';
import { type EdgeProxyCheckContext, isRunningOnProxy, type ReachableHaproxyFrontend } from './proxy-check-context.ts';
import { HAPROXY_CONFIG_DRIFT_HINT, INCONCLUSIVE_PROBE_HINT, type EdgeProxyCheckReport } from './report.ts';

const CLIENT_ADDRESS_CHECK = { code: 'client-address', subject: 'client address' };
const BOUND_TOKEN_CHECK = { code: 'bound-token', subject: 'bound token' };

/** A documentation address that no machine has (RFC 5737). */
const FOREIGN_ADDRESS = '192.0.2.1';
const TEST_TOKEN_TTL = '60s';
/** The temporary quota admits the creation of the two bound tokens, and no third one. */
const QUOTA_REQUESTS = 2;
/** A standby rejects a new token until it has applied the active node's write. */
const REPLICATION_TIMEOUT_MS = 5_000;

export const MISSING_CAPABILITIES_HINT =
  'The token needs create, update, read and delete on auth/token/roles/*, auth/token/create/* and sys/quotas/*: quorate edge check --login ...';

/**
 * Checks that the servers see the client's address through every route, and that they enforce quotas. It creates a
 * token role, a quota for that role alone and two tokens, and deletes them.
 */
export async function checkCidrBoundTokens(
  context: EdgeProxyCheckContext,
  routes: readonly ReachableHaproxyFrontend[],
): Promise<EdgeProxyCheckReport> {
  const { ownAddress, auditLogs, send } = context;
  const name = `quorate-edge-check-${randomBytes(4).toString('hex')}`;
  const rolePath = writePath('addTokenRole', { role_name: name });
  const quotaPath = writePath('writeRateLimitQuota', { name });
  const createPath = writePath('tokenCreateRole', { role_name: name });
  const tokens: { readonly token: Secret; readonly accessor: string }[] = [];
  const write = async (path: string, body: unknown): Promise<void> => {
    const reply = await send('POST', path, body);
    if (reply.status >= 300) throw writeFailedError(path, reply);
  };
  const createToken = async (): Promise<Secret | VaultResponse> => {
    const reply = await send('POST', createPath, { ttl: TEST_TOKEN_TTL, policies: ['default'] });
    const auth = reply.status === 200 ? parseAuthResponse(reply.body) : undefined;
    if (auth === undefined) return reply;
    const token = Secret.fromText(auth.token);
    tokens.push({ token, accessor: auth.accessor });
    return token;
  };
  const createBoundToken = async (address: string): Promise<Secret> => {
    const cidr = `${address}/${isIP(address) === 6 ? '128' : '32'}`;
    await write(rolePath, { allowed_policies: ['default'], token_bound_cidrs: [cidr], token_type: 'service' });
    const token = await createToken();
    if (token instanceof Secret) return token;
    throw writeFailedError(createPath, token);
  };
  const findings: Finding[] = [];
  try {
    await write(quotaPath, { path: createPath, rate: QUOTA_REQUESTS, interval: TEST_TOKEN_TTL });
    const [ownToken, foreignToken] = [await createBoundToken(ownAddress), await createBoundToken(FOREIGN_ADDRESS)];
    const third = await createToken();
    findings.push(
      ...(await checkAddresses(context, routes, ownToken, foreignToken)),
      !(third instanceof Secret) && third.status === 429
        ? okFinding('limit', `a rate limit quota of ${QUOTA_REQUESTS} requests rejects the third request`)
        : errorFinding('limit', 'a rate limit quota allows more requests than its rate', HAPROXY_CONFIG_DRIFT_HINT),
    );
    if (auditLogs.length > 0) findings.push(await checkAuditLogClientAddress(auditLogs, rolePath, ownAddress));
  } catch (error) {
    rethrowUnexpected(error);
    findings.push(
      errorFinding('login', `cannot verify bound CIDRs and rate limits: ${error.message}`, MISSING_CAPABILITIES_HINT),
    );
  } finally {
    // Revoke by accessor, because the token bound to another address cannot revoke itself. If this fails, both expire
    // after a minute.
    for (const { token, accessor } of tokens) {
      token.wipe();
      await send(...apiCall('tokenRevokeAccessor'), { accessor }).catch(() => undefined);
    }
    const deletions = [apiCall('deleteRateLimitQuota', { name }), apiCall('removeTokenRole', { role_name: name })];
    for (const [method, path] of deletions) {
      const reply = await send(method, path).catch(() => undefined);
      if (reply === undefined || reply.status >= 300) {
        findings.push(
          warningFinding(
            'remains',
            `could not confirm that ${path} was deleted`,
            `${getVaultCliName()} delete ${path}`,
          ),
        );
      }
    }
  }
  if (!isRunningOnProxy(context)) return { findings };
  // On a proxy, the servers see the same address whether or not HAProxy forwards the client's, so these results prove
  // nothing.
  const isVacuous = ({ severity, code }: Finding): boolean =>
    severity === 'ok' && ['client-address', 'audit-log'].includes(code);
  return {
    findings: findings.filter((finding) => !isVacuous(finding)),
    untested: [
      {
        code: 'client-address',
        text: "whether the servers see the client's address (on a proxy host, it is the same as the proxy's)",
        hint: 'Run quorate edge check also from a machine that is not a proxy.',
      },
    ],
  };
}

const writeFailedError = (path: string, reply: VaultResponse): QuorateError =>
  new QuorateError('denied', `POST ${path} failed with ${describeHaproxyResponse(reply)}`);

async function checkAddresses(
  { ownAddress, signal }: EdgeProxyCheckContext,
  routes: readonly ReachableHaproxyFrontend[],
  ownToken: Secret,
  foreignToken: Secret,
): Promise<readonly Finding[]> {
  const rejections = await Promise.all(
    routes.map(async (route): Promise<readonly Finding[]> => {
      const reply = await retry(() => lookUpToken(route, ownToken), {
        timeoutMs: route.reachesActive ? 0 : REPLICATION_TIMEOUT_MS,
        firstDelayMs: 100,
        maxDelayMs: 2_000,
        retryResult: (result) => !hasHttpStatus(result, 200),
        signal,
      });
      if (hasHttpStatus(reply, 200)) return [];
      const settings = route.terminatesTls
        ? "X-Forwarded-For in haproxy.cfg, and the listener's x_forwarded_for_authorized_addrs"
        : "send-proxy-v2 in haproxy.cfg, and the listener's proxy_protocol_authorized_addrs";
      const text = `a token bound to this machine's address, ${ownAddress}, does not work through ${route.client.name}: ${describeHaproxyResponse(reply)}`;
      return [
        errorFinding(CLIENT_ADDRESS_CHECK, text, `Check ${settings}. Behind NAT, give the public address with --from.`),
      ];
    }),
  );
  const findings = rejections.flat();
  const isAddressSeen = findings.length === 0 && routes.length > 0;
  if (isAddressSeen) {
    const through = routes.length === 1 ? 'one frontend' : `${routes.length} frontends`;
    findings.push(
      okFinding(CLIENT_ADDRESS_CHECK, `the servers see the client address ${ownAddress} through ${through}`),
    );
  }
  // Each rejection creates an audit entry, so test only one route of each kind.
  const samples = [false, true].flatMap(
    (terminatesTls) => routes.find((route) => route.reachesActive && route.terminatesTls === terminatesTls) ?? [],
  );
  for (const route of samples) {
    const reply = await lookUpToken(route, foreignToken);
    if (hasHttpStatus(reply, 403)) continue;
    if (isInconclusiveResponse(reply)) {
      const message = `cannot test a bound token through ${route.client.name}: ${describeHaproxyResponse(reply)}`;
      return [...findings, errorFinding(BOUND_TOKEN_CHECK, message, INCONCLUSIVE_PROBE_HINT)];
    }
    const text = `a token bound to another network is not refused through ${route.client.name}: ${describeHaproxyResponse(reply)}`;
    return [...findings, errorFinding(BOUND_TOKEN_CHECK, text, HAPROXY_CONFIG_DRIFT_HINT)];
  }
  return [
    ...findings,
    isAddressSeen && samples.length > 0
      ? okFinding(BOUND_TOKEN_CHECK, 'a token bound to another network is refused')
      : warningFinding(BOUND_TOKEN_CHECK, 'cannot be tested until the errors above are fixed'),
  ];
}

/**
 * Looks up a token through a route. Where HAProxy terminates TLS, the request spoofs the foreign address in
 * X-Forwarded-For, which the servers must ignore.
 */
const lookUpToken = (
  { client, terminatesTls }: ReachableHaproxyFrontend,
  token: Secret,
): Promise<VaultResponse | QuorateError> =>
  client.send(readPath('tokenLookupSelf'), {
    token,
    headers: terminatesTls ? { 'X-Forwarded-For': FOREIGN_ADDRESS } : {},
  });
