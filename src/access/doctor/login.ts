import { isQuorateError, isNoResponseError, QuorateError } from '../../core/errors.ts';
import { type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import type { Secret } from '../../core/secret.ts';
import { writePath } from '../../vault/api/node-vault-commands.ts';
import { connectPeer } from '../../vault/cluster/connect-peer.ts';
import { isClientCertificateMissing, explainCertLoginFailure } from '../../vault/auth/cert.ts';
import { LoginPermissionDeniedError, type LoginResult, sendLoginRequest } from '../../vault/auth/login-request.ts';
import type { VaultRequestOptions, Peer } from '../../vault/cluster/peer.ts';
import type { PeerSettings } from '../../vault/cluster/peer-settings.ts';
import type { AuthRoleRef } from '../secret-ids.ts';
import type { ApiKeyManager } from '../api-key-client-interface.ts';
import { createExpectedDenialFinding, evaluateLoginDenial } from './login-denial.ts';
import type { TestTokenRevoker } from './test-token-cleanup.ts';

interface LoginTestResult {
  /** Undefined if no token was issued. */
  readonly accessor?: string;
  readonly finding: Finding;
}

/**
 * A login attempt. Returns `elsewhere` if the server says that this machine is outside the role's networks, `denied` if
 * the server denies it without a reason, and `unseen` if the client certificate does not reach the server.
 */
type LoginAttempt = (
  peer: Peer,
  options: VaultRequestOptions,
) => Promise<LoginResult | 'elsewhere' | 'denied' | 'unseen'>;

/** A way to log in to an existing role. */
export interface TestLoginMethod {
  /** The credential's name in messages, such as `the key`. */
  readonly what: string;
  /** The networks that the role allows. */
  readonly networks: readonly string[];
  readonly attempt: LoginAttempt;
}

/**
 * Logs in from this machine.
 * @throws QuorateError as `attempt` does.
 */
export async function testRoleLogin(
  peer: Peer,
  tokens: TestTokenRevoker,
  { what, networks, attempt }: TestLoginMethod,
): Promise<LoginTestResult> {
  try {
    const login = await attempt(peer, tokens.options);
    if (login === 'unseen') {
      tokens.refused();
      const text = `not tested: client certificates sent to ${peer.address} do not reach the server`;
      return { finding: warningFinding('login', text, TLS_TERMINATED_HINT) };
    }
    if (login === 'elsewhere') {
      tokens.refused();
      return { finding: createExpectedDenialFinding(networks) };
    }
    if (login === 'denied') {
      tokens.refused();
      return { finding: await evaluateLoginDenial(peer.settings, networks) };
    }
    login.session.close();
    if (login.accessor === undefined)
      throw new QuorateError('server-response', 'the login response has no token accessor');
    tokens.add(login.accessor);
    return { accessor: login.accessor, finding: okFinding('login', `${what} can log in from this machine`) };
  } catch (error) {
    // A token may exist despite a gateway's error or an unreadable response.
    const isOutcomeUnknown =
      isNoResponseError(error) || isQuorateError(error, 'server-error') || isQuorateError(error, 'server-response');
    if (isQuorateError(error) && !isOutcomeUnknown) tokens.refused();
    throw error;
  }
}

const TLS_TERMINATED_HINT =
  "Jobs cannot log in at this address either, because a proxy terminates TLS. To test the role, pass the server's own address with --address.";

/**
 * Creates a test login that uses a key issued by quorate.
 * @throws QuorateError as `sendLoginRequest` and `explainCertLoginFailure`.
 */
export const createApiKeyTestLogin = (
  { at, role: { networks, roleId } }: ApiKeyManager,
  secret: Secret,
): TestLoginMethod => ({
  ...{ what: 'the key', networks },
  attempt:
    roleId === undefined
      ? createCertLoginAttempt(at, { clientIdentity: secret })
      : createAppRoleLoginAttempt(at, roleId, secret),
});

const createAppRoleLoginAttempt =
  ({ mount }: AuthRoleRef, roleId: string, secret: Secret): LoginAttempt =>
  async (peer, options) => {
    const outcome = { isElsewhere: false };
    const body = { role_id: roleId, secret_id: secret };
    try {
      return await sendLoginRequest(
        peer,
        writePath('approleLogin', { mount_point: mount }),
        body,
        options,
        ({ errors }) => {
          outcome.isElsewhere = errors.some((line) => line.includes('CIDR'));
          return undefined;
        },
      );
    } catch (error) {
      if (outcome.isElsewhere && isQuorateError(error, 'denied')) return 'elsewhere';
      throw error;
    }
  };

/**
 * Creates a login attempt that presents the client certificate in `tlsSettings`.
 * @throws QuorateError as `createApiKeyTestLogin`.
 */
export const createCertLoginAttempt =
  ({ mount, role }: AuthRoleRef, tlsSettings: Partial<PeerSettings>): LoginAttempt =>
  async (peer, options) => {
    const certPeer = connectPeer({ ...peer.settings, ...tlsSettings });
    const explainFailure = explainCertLoginFailure(certPeer, { method: 'cert', mount, role });
    const outcome = { isUnseen: false };
    try {
      const path = writePath('certLoginAtMount', { mount_point: mount });
      return await sendLoginRequest(certPeer, path, { name: role }, options, (reply) => {
        outcome.isUnseen = isClientCertificateMissing(reply);
        return explainFailure(reply);
      });
    } catch (error) {
      if (outcome.isUnseen) return 'unseen';
      if (error instanceof LoginPermissionDeniedError) return 'denied';
      throw error;
    } finally {
      certPeer.close();
    }
  };
