import { join } from 'node:path';
import { readCertificates } from '../../core/certificates.ts';
import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import type { CredentialProvider } from '../credential.ts';
import { IdempotencyKey } from '../idempotency.ts';
import { type Lease, requestLease } from '../lease.ts';
import { createLeaseIssuer } from '../lease-issuer.ts';
import type { CredentialProviderContext } from '../credential-provider-context.ts';
import { getRoleSetting, readEnvVarNameSetting, type SecretsEngineRoleRequest } from '../parse-role-option.ts';
import { missingCapabilityHint, secretsEngineError } from './secrets-engine-errors.ts';

interface ServiceAccount {
  /** `NAMESPACE/NAME`. */
  readonly account: string;
  readonly token: string;
  readonly lease: Lease;
}

interface Cluster {
  readonly server: string;
  /** PEM; undefined to trust the system's CAs. */
  readonly ca: string | undefined;
}

/** Matches a generated service account name, which ends in a timestamp and 24 random characters (OpenBao and Vault). */
const GENERATED_ACCOUNT = /-\d{10}-[a-z0-9]{24}$/;

/**
 * Provides a service account of the Kubernetes secrets engine, in a kubeconfig file.
 * @param caFile the absolute path of the `ca` setting. @throws QuorateError `usage`.
 */
export function createKubernetesCredentialProvider(
  spec: SecretsEngineRoleRequest,
  caFile: string | undefined,
  context: CredentialProviderContext,
): CredentialProvider {
  const { session } = context.login;
  const name = `${spec.mount}/${spec.role}`;
  const variable = readEnvVarNameSetting(spec, 'config') ?? 'KUBECONFIG';
  const issue = createLeaseIssuer<ServiceAccount>(
    {
      name,
      key: IdempotencyKey.forRole(session, spec, context.idempotencyKey),
      request: (requester, options) => requestAccount(requester, spec, options),
      serialize: ({ account, token }) => ({ username: account, password: token }),
      deserialize: ({ username: account, password: token }, lease) =>
        typeof account === 'string' && typeof token === 'string' ? { account, token, lease } : undefined,
    },
    context,
  );
  let cluster: Cluster | undefined;
  let path: string | undefined;

  return async (options) => {
    const ca = caFile === undefined ? undefined : await readCertificates(caFile);
    const resolvedCluster = (cluster ??= await findCluster(session, spec, ca, options.signal));
    const folder = await context.folder();
    const reservedPath = (path ??= folder.reserve('kubernetes'));
    const active = await issue(options);
    const { account, token } = active.secret;
    return active.provide(
      () => ({
        kind: 'kubernetes',
        name,
        // Clients read a kubeconfig once.
        delivery: 'variables',
        variables: new Map([[variable, join(reservedPath, 'config')]]),
        secrets: [token],
        install: () => folder.write(reservedPath, { config: renderKubeconfig(resolvedCluster, active.secret) }),
      }),
      // The token of a pre-existing service account cannot be revoked.
      ({ isLast }) =>
        active.revoke(isLast, `the Kubernetes token of ${account}`, { account }, !GENERATED_ACCOUNT.test(account)),
    );
  };
}

/**
 * Returns the API server's address and CA from the settings, or else from the engine's configuration.
 * @throws QuorateError `usage`, `server-error`.
 */
async function findCluster(
  session: VaultRequester,
  spec: SecretsEngineRoleRequest,
  ca: string | undefined,
  signal: AbortSignal,
): Promise<Cluster> {
  const configuredServer = getRoleSetting(spec, 'server');
  if (configuredServer !== undefined) return assertHttps({ server: configuredServer, ca });
  const path = `${spec.mount}/config`;
  const response = await session.request('GET', path, undefined, { signal });
  const { kubernetes_host: server, kubernetes_ca_cert: engineCa } = getResponseData(response);
  if (typeof server === 'string' && server !== '') {
    return assertHttps({ server, ca: ca ?? (typeof engineCa === 'string' && engineCa !== '' ? engineCa : undefined) });
  }
  if (response.status >= 500 || (response.status === 404 && response.errors.length > 0))
    throw secretsEngineError(spec, `GET ${path}`, response);
  throw new QuorateError('usage', `cannot determine the Kubernetes API server address for ${spec.mount}`, {
    hint: `Specify the address: --kubernetes ${spec.role},server=https://kubernetes.example:6443,ca=ca.pem. Or allow the token to read it: path "${path}" { capabilities = ["read"] }`,
  });
}

/**
 * Requires https://, because kubectl uses HTTP for an address without a scheme.
 * @throws QuorateError `usage`.
 */
function assertHttps(cluster: Cluster): Cluster {
  if (/^https:\/\/[^/]/.test(cluster.server)) return cluster;
  throw new QuorateError('usage', 'the Kubernetes API server address does not begin with https://', {
    hint: 'The token would be sent unencrypted. Specify an HTTPS address: server=https://kubernetes.example:6443',
  });
}

async function requestAccount(
  session: VaultRequester,
  spec: SecretsEngineRoleRequest,
  options: VaultRequestOptions,
): Promise<ServiceAccount> {
  const { mount, role } = spec;
  const path = `${mount}/creds/${role}`;
  const body = {
    kubernetes_namespace: getRoleSetting(spec, 'namespace'),
    ttl: getRoleSetting(spec, 'ttl'),
    cluster_role_binding: getRoleSetting(spec, 'cluster-role-binding') === 'true',
  };
  const { reply, lease } = await requestLease(session, { method: 'POST', path, body, role }, options);
  if (reply.status !== 200) {
    const lacksNamespace = reply.errors.some((line) => line.includes("'kubernetes_namespace' is required"));
    const hint = lacksNamespace
      ? `Specify the namespace: --kubernetes ${role},namespace=apps`
      : reply.status === 403
        ? missingCapabilityHint(path, 'update')
        : `Check that the role allows the requested settings: ${getVaultCliName()} read ${mount}/roles/${role}`;
    throw secretsEngineError(spec, `POST ${path}`, reply, hint);
  }
  const {
    service_account_name: name,
    service_account_namespace: namespace,
    service_account_token: token,
  } = getResponseData(reply);
  if (typeof name !== 'string' || typeof namespace !== 'string' || typeof token !== 'string' || lease.id === '') {
    throw new QuorateError('server-response', `the response from ${path} lacks a service account, token or lease`);
  }
  return { account: `${namespace}/${name}`, token, lease };
}

/** Renders JSON, which is valid YAML. */
function renderKubeconfig({ server, ca }: Cluster, { account, token }: ServiceAccount): string {
  const name = 'quorate';
  const [namespace] = account.split('/');
  const caSettings = ca === undefined ? {} : { 'certificate-authority-data': Buffer.from(ca).toString('base64') };
  return `${JSON.stringify({
    'apiVersion': 'v1',
    'kind': 'Config',
    'clusters': [{ name, cluster: { server, ...caSettings } }],
    'users': [{ name, user: { token } }],
    'contexts': [{ name, context: { cluster: name, user: name, namespace } }],
    'current-context': name,
  })}\n`;
}
