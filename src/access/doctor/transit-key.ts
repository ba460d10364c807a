import { randomBytes } from 'node:crypto';
import { isQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import {
  createTransitToken,
  transitTokenRoleName,
  type TransitToken,
  revokeTransitToken,
} from '../../credentials/providers/transit-token.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import { planTransitKey } from '../engines/transit-key.ts';
import { isSigningKey } from '../engines/transit-token-role.ts';
import type { TransitKeyConfig } from '../engines/schema.ts';
import { buildAuthRoleAndPolicyResources } from '../build-auth-roles-and-policies.ts';
import {
  runCheckReportingErrorsAsFindings,
  compareWithSetupFile,
  type AuthRoleDiagnosticsRequest,
  TEST_CREDENTIAL_TTL_SECONDS,
} from './run-role-check.ts';
import { type ResourceChange, diffResources } from '../../vault/setup/diff.ts';

/**
 * Checks a transit key with the token that `quorate exec` would get: encrypts and decrypts, or signs and verifies, a
 * throwaway value.
 */
export async function checkTransitKey(
  request: AuthRoleDiagnosticsRequest,
  key: TransitKeyConfig,
): Promise<readonly Finding[]> {
  const { session, loaded, signal } = request;
  const missing: ResourceChange[] = [];
  const setupFindings = await runCheckReportingErrorsAsFindings('setup', async () => {
    const change = await planTransitKey(session, key, signal);
    const features = { checksPolicies: false, limitsCertificates: false, limitsLifetimes: true };
    const resources = buildAuthRoleAndPolicyResources(loaded, features).filter(({ path }) =>
      path.endsWith(`/${transitTokenRoleName(key.mount, key.name)}`),
    );
    const changes = [change, ...(await diffResources(session, resources, signal))];
    missing.push(...changes.filter(({ state }) => state === 'new'));
    return compareWithSetupFile(request, [], changes);
  });
  // Using a missing key could make the server create it.
  if (signal.aborted || missing.length > 0) return setupFindings;
  const findings: Finding[] = [...setupFindings];
  const token = await logIn(request, key, findings);
  findings.push(...(await runCheckReportingErrorsAsFindings('use', () => tryKey(token?.session ?? session, key))));
  if (token === undefined) return findings;
  const { state, left } = await revokeTransitToken(key.name, token, REVOKE_TIMEOUT_MS);
  return [
    ...findings,
    state === 'proved'
      ? okFinding('end', 'the test token is revoked, as confirmed by the server')
      : errorFinding('end', left.join(' ')),
  ];
}

const REVOKE_TIMEOUT_MS = 10_000;

/** Creates a token as `quorate exec --transit` does. Returns undefined if this machine or token is not allowed to. */
async function logIn(
  { session }: AuthRoleDiagnosticsRequest,
  { mount, name }: TransitKeyConfig,
  findings: Finding[],
): Promise<TransitToken | undefined> {
  let token: TransitToken | undefined;
  const createToken = async (): Promise<readonly Finding[]> => {
    try {
      // No signal is passed: the token can be revoked only after the response has arrived.
      token = await createTransitToken(session, mount, name, TEST_CREDENTIAL_TTL_SECONDS * 1000, {});
      return [okFinding('login', 'the server issued a token restricted to this transit key')];
    } catch (error) {
      if (!isQuorateError(error, 'denied')) throw error;
      return [warningFinding('login', `not tested from this machine: ${error.message}`, error.hint)];
    }
  };
  findings.push(...(await runCheckReportingErrorsAsFindings('login', createToken)));
  return token;
}

async function tryKey(session: PeerSession, key: TransitKeyConfig): Promise<readonly Finding[]> {
  const callTransit = async (operation: string, body: object): Promise<ResponseFields> => {
    const path = `${key.mount}/${operation}/${key.name}`;
    const reply = await session.request('POST', path, body, { repeatable: true });
    if (reply.status !== 200) throw toResponseError('the server', `POST ${path}`, reply);
    return getResponseData(reply);
  };
  const value = randomBytes(32).toString('base64');
  if (isSigningKey(key)) {
    const { signature } = await callTransit('sign', { input: value });
    const { valid } = await callTransit('verify', { input: value, signature });
    return [
      valid === true
        ? okFinding('use', 'signing and verification work')
        : errorFinding('use', 'the transit key failed to verify its own signature'),
    ];
  }
  const { ciphertext } = await callTransit('encrypt', { plaintext: value });
  const { plaintext } = await callTransit('decrypt', { ciphertext });
  return [
    plaintext === value
      ? okFinding('use', 'encryption and decryption work')
      : errorFinding('use', 'the transit key failed to decrypt its own ciphertext'),
  ];
}
