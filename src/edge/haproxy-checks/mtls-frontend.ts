import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding } from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import { HAPROXY_ERROR_TEXTS } from '../../vault/responses/haproxy-edge-errors.ts';
import type { Peer, VaultResponse } from '../../vault/cluster/peer.ts';
import { getVaultEnvVariableName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { type ProxyPathAllowlist, buildAllowlist, matchesPathPatterns, trimTrailingWildcard } from '../allowlist.ts';
import { formatHostPort } from '../proxy-topology.ts';
import { probeTlsHandshake } from '../connection-probes.ts';
import {
  describeHaproxyResponse,
  type HaproxyFrontendClient,
  hasHttpStatus,
  isInconclusiveResponse,
} from './haproxy-http-client.ts';
import type { EdgeProxyCheckContext } from './proxy-check-context.ts';
import { HAPROXY_CONFIG_DRIFT_HINT, INCONCLUSIVE_PROBE_HINT, type UntestedProxyFeature } from './report.ts';
import { findProxyHost, findRoutingProblem, type HaproxyRoutingReport } from './tcp-frontends.ts';
import { createSelfSignedClientCertificate } from './untrusted-certificate.ts';

const CLIENTS_FRONTEND_CHECK = { code: 'clients-frontend', subject: 'clients frontend' };
const ALLOWED_PATHS_CHECK = { code: 'allowed-paths', subject: 'allowed paths' };
const REFUSED_PATHS_CHECK = { code: 'refused-paths', subject: 'refused paths' };
const CLIENT_CERTIFICATE_CHECK = { code: 'client-certificate', subject: 'client certificate' };
const CERTIFICATE_HEADER_CHECK = { code: 'certificate-header', subject: 'certificate header' };

/**
 * OpenBao and Vault reject this query with 400 before they handle or audit the request. A probe therefore causes no
 * failed login, and no audit entry that `quorate watch` or CrowdSec would count.
 */
const INVALID_QUERY = '?list=quorate-edge-check';
const PROBE_NAME = 'quorate-edge-check';
const UNLISTED_PATHS = [`${PROBE_NAME}/unlisted`, 'sys/unseal', 'sys/raw/core', 'sys/policies/acl/default'];
/** Paths that try to escape an allowed prefix. */
const AMBIGUOUS_PATHS = ['../x', '/x', '%2e%2e/x', '%2Fx', '%5cx'].map((suffix) => `sys/internal/ui/mounts/${suffix}`);

/** Checks the layer-7 frontend without a client certificate, and then with one if available. */
export async function checkMtlsFrontend(context: EdgeProxyCheckContext, active: Peer): Promise<HaproxyRoutingReport> {
  const { edge, certificate, connect } = context;
  if (edge.clients === undefined) return { findings: [], routes: [] };
  const [host, { port }] = [findProxyHost(edge, active), edge.clients];
  const anonymous = await checkUntrustedClients(host, port);
  if (certificate === undefined) {
    return { findings: [anonymous], untested: [skipFrontend('no client certificate was given')], routes: [] };
  }
  // This frontend presents the proxies' certificate, to which a peer's server name and pin do not apply.
  const { ca, authorities, namespace } = active.settings;
  const { isFromLogin, ...files } = certificate;
  const client = connect({
    name: 'the clients frontend',
    address: `https://${formatHostPort(host, port)}`,
    ...omitUndefined({ ca, authorities, namespace }),
    ...files,
  });
  const healthResponse = await client.send(readPath('health'));
  if (healthResponse instanceof QuorateError) {
    if (healthResponse.code.startsWith('file-') || healthResponse.code === 'usage') throw healthResponse;
    if (isFromLogin) {
      const reason = `cannot connect with the cert auth method's certificate (${healthResponse.message})`;
      return { findings: [anonymous], untested: [skipFrontend(reason)], routes: [] };
    }
    const hint =
      anonymous.severity === 'error'
        ? HAPROXY_CONFIG_DRIFT_HINT
        : `Check that clients.authority issued the client certificate, that clients.certificate is for ${host}, and that the cluster's ca file includes its CA. ${HAPROXY_CONFIG_DRIFT_HINT}`;
    return { findings: [anonymous, errorFinding(CLIENTS_FRONTEND_CHECK, healthResponse.message, hint)], routes: [] };
  }
  const problem = await findRoutingProblem(context, () => client.identify());
  if (problem !== undefined) {
    const hint = `If the other frontends work, check that clients.proxies-authority issued clients.proxy-certificate, and that clients.servers-authority issued the servers' certificates. ${HAPROXY_CONFIG_DRIFT_HINT}`;
    return { findings: [anonymous, errorFinding(CLIENTS_FRONTEND_CHECK, problem, hint)], routes: [] };
  }
  const allowlist = buildAllowlist(edge);
  return {
    findings: [
      anonymous,
      okFinding(CLIENTS_FRONTEND_CHECK, `reaches the active node with a client certificate, on port ${port}`),
      await checkAllowedPaths(client, allowlist),
      await checkRefusedPaths(client, allowlist, edge.clients.paths),
      await checkCertificateHeader(client),
    ],
    routes: [{ client, reachesActive: true, terminatesTls: true }],
  };
}

const skipFrontend = (reason: string): UntestedProxyFeature => ({
  code: 'clients-frontend',
  text: `requests through HAProxy's mTLS frontend, including its path allowlist and headers: ${reason}`,
  hint: `Set ${getVaultEnvVariableName('CLIENT_CERT')} and ${getVaultEnvVariableName('CLIENT_KEY')} to a certificate that clients.authority issued.`,
});

async function checkUntrustedClients(host: string, port: number): Promise<Finding> {
  const checkId = CLIENT_CERTIFICATE_CHECK;
  const handshake = await probeTlsHandshake(host, port, { asks: true });
  if (handshake !== 'closes') {
    const text =
      handshake === 'greets' ? 'a client without a certificate is not refused' : `port ${port} is not responding`;
    return errorFinding(checkId, text, HAPROXY_CONFIG_DRIFT_HINT);
  }
  return (await probeTlsHandshake(host, port, { asks: true, identity: await createSelfSignedClientCertificate() })) ===
    'closes'
    ? okFinding(checkId, "HAProxy's mTLS frontend refuses a client with no certificate or a self-signed one")
    : errorFinding(checkId, 'a client with a self-signed certificate is not refused', HAPROXY_CONFIG_DRIFT_HINT);
}

const samplePath = (pattern: string): string => pattern.replace(/\*$/, PROBE_NAME);

const isRefusedWith = (reply: VaultResponse | QuorateError, text: string): boolean =>
  !(reply instanceof QuorateError) && reply.errors.includes(text);

async function checkAllowedPaths(
  client: HaproxyFrontendClient,
  { anyMethod, getOnly }: ProxyPathAllowlist,
): Promise<Finding> {
  const patterns = [...anyMethod, ...getOnly];
  const blocked: string[] = [];
  for (const pattern of patterns) {
    const reply = await client.send(`${samplePath(pattern)}${INVALID_QUERY}`);
    // A 429 counts as forwarded, because rate limits apply after the allowlist.
    const passed =
      !(reply instanceof QuorateError) &&
      reply.status < 500 &&
      ![HAPROXY_ERROR_TEXTS.unlistedPath, HAPROXY_ERROR_TEXTS.ambiguousPath].some((text) => isRefusedWith(reply, text));
    if (!passed) blocked.push(pattern);
  }
  return blocked.length === 0
    ? okFinding(
        ALLOWED_PATHS_CHECK,
        `HAProxy's mTLS frontend forwards all ${formatCount(patterns.length, 'path', 'paths')}`,
      )
    : errorFinding(
        ALLOWED_PATHS_CHECK,
        `HAProxy's mTLS frontend does not forward ${blocked.join(', ')}`,
        HAPROXY_CONFIG_DRIFT_HINT,
      );
}

export async function checkRefusedPaths(
  client: HaproxyFrontendClient,
  { anyMethod, getOnly }: ProxyPathAllowlist,
  configured: readonly string[],
): Promise<Finding> {
  // Sibling paths, which a deployed allowlist one level wider than the configured one would forward.
  const siblingPaths = configured.map((path) => trimTrailingWildcard(path).replace(/[^/]*$/, PROBE_NAME));
  const unlisted = [...new Set([...UNLISTED_PATHS, ...siblingPaths])].filter(
    (path) => !matchesPathPatterns([...anyMethod, ...getOnly], path),
  );
  const probes = [
    ...unlisted.map((path) => ({ method: 'GET', path, text: HAPROXY_ERROR_TEXTS.unlistedPath })),
    // The servers do not implement TRACE, so this request has no effect if it passes.
    ...getOnly.map((path) => ({ method: 'TRACE', path: samplePath(path), text: HAPROXY_ERROR_TEXTS.unlistedPath })),
    ...AMBIGUOUS_PATHS.map((path) => ({ method: 'GET', path, text: HAPROXY_ERROR_TEXTS.ambiguousPath })),
  ];
  const passed: string[] = [];
  for (const { method, path, text } of probes) {
    const reply = await client.send(`${path}${INVALID_QUERY}`, { method });
    if (reply instanceof QuorateError) {
      if (passed.length > 0) break;
      const message = `cannot test ${method} ${path}: ${reply.message}`;
      return errorFinding(REFUSED_PATHS_CHECK, message, INCONCLUSIVE_PROBE_HINT);
    }
    if (!isRefusedWith(reply, text)) passed.push(`${method} ${path}`);
  }
  return passed.length === 0
    ? okFinding(
        REFUSED_PATHS_CHECK,
        `HAProxy's mTLS frontend refuses all ${probes.length} test requests that are outside its allowlist or have an ambiguous path`,
      )
    : errorFinding(
        REFUSED_PATHS_CHECK,
        `HAProxy's mTLS frontend does not refuse ${passed.join(', ')}`,
        HAPROXY_CONFIG_DRIFT_HINT,
      );
}

/**
 * Checks that a client cannot set Client-Cert. A server rejects a header that it cannot decode, so this request
 * succeeds only if the header does not reach it.
 */
export async function checkCertificateHeader(client: HaproxyFrontendClient): Promise<Finding> {
  const checkId = CERTIFICATE_HEADER_CHECK;
  const reply = await client.send(readPath('leader'), { headers: { 'Client-Cert': ':!:' } });
  if (isInconclusiveResponse(reply)) {
    const text = `cannot test the Client-Cert header: ${describeHaproxyResponse(reply)}`;
    return errorFinding(checkId, text, INCONCLUSIVE_PROBE_HINT);
  }
  return hasHttpStatus(reply, 200)
    ? okFinding(checkId, 'the servers ignore a Client-Cert header that the client sets')
    : errorFinding(
        checkId,
        `a Client-Cert header that a client sets reaches the server, so clients can impersonate each other: ${describeHaproxyResponse(reply)}`,
        HAPROXY_CONFIG_DRIFT_HINT,
      );
}
