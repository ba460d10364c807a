import { QuorateError } from '../../../core/errors.ts';
import { apiCall } from '../../../vault/api/node-vault-commands.ts';
import { applyCeremonyScriptApiWrites } from '../../plan/apply-vault-api-writes.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { recordAuditHmacs } from '../../../record/audit/audit-hmacs.ts';
import {
  REMOTE_CEREMONY_POLICY,
  CUSTODIAN_TOKEN_ROLE,
} from '../../../ceremony-protocol/tickets/custodian-token-role.ts';
import {
  countRootTokens,
  verifyBreakGlassAccess,
  revokeTokenAndVerify,
  isBreakGlassVerified,
} from './verify-break-glass-access.ts';
import type { CeremonyAuthConfig } from '../../../ceremony-protocol/scripts/auth-method-schema.ts';
import {
  type UserpassPasswordCache,
  logInWithCeremonyCredentials,
  createCeremonyCredentials,
} from './ceremony-credentials.ts';
import { addRemoteCustodianPolicy } from './remote-custodians.ts';
import type { RootTokenSession } from './root-token-session.ts';
import { type InitScript, buildCustodianTokenRoleRequests } from '../../../ceremony-protocol/scripts/init.ts';
import { findRecordedChecks } from '../../../record/events.ts';
import { fetchAuditHashes } from '../../../vault/audit/hmacs.ts';
import { noteMissingInventory, takeInventory } from './inventory.ts';

const ROOT_TOKENS_CHECK = 'root-tokens';

/** Applies the reviewed writes and creates the ceremony credentials. */
export function configureNewClusterStep(
  script: InitScript,
  rootToken: RootTokenSession,
  passwordCache: UserpassPasswordCache,
): CeremonyStep {
  const count = script['first-writes'].length;
  const authConfig = script['ceremony-login'];
  const ticketWrites = buildCustodianTokenRoleRequests(script);
  const ticketSummary =
    ticketWrites.length === 0
      ? ''
      : `, the custodians' token role and policy ${CUSTODIAN_TOKEN_ROLE}, the policy ${REMOTE_CEREMONY_POLICY}`;
  return {
    id: 'writes',
    title: `apply ${count} reviewed writes${ticketSummary}${authConfig === undefined ? '' : `, and create the ceremony's ${authConfig.method} credentials`}`,
    who: 'administrator',
    // Each write is first compared with the server, so repeating this step is safe.
    done: (run) => rootToken.finished(run),
    async run(run) {
      const session = await rootToken.session(run);
      await applyCeremonyScriptApiWrites(run, session, [...script['first-writes'], ...ticketWrites]);
      if (authConfig !== undefined)
        await createCeremonyCredentials(run, session, addRemoteCustodianPolicy(script, authConfig), passwordCache);
    },
  };
}

/** Verifies that the server lists an audit device and can compute a hash with it. */
export function verifyAuditDeviceStep(script: InitScript, rootToken: RootTokenSession): CeremonyStep {
  return {
    id: 'audit',
    title:
      script.audit === 'required'
        ? 'verify that an audit device works'
        : 'check audit devices (not required by this ceremony script)',
    who: 'administrator',
    done: (run) => rootToken.finished(run),
    async run(run) {
      const session = await rootToken.session(run);
      const { hashes, missing } = await fetchAuditHashes(session, 'quorate', { signal: run.signal });
      const problem =
        missing === 'no audit device' ? 'the server has no audit device' : 'an audit device does not work';
      const ok = missing === undefined || script.audit === 'none';
      await run.record({
        event: 'check',
        code: 'audit',
        ok,
        finding:
          missing === 'no audit device'
            ? problem
            : `working audit devices: ${Object.keys(hashes).join(', ') || 'none'}`,
      });
      if (ok) return;
      throw new QuorateError('preflight-failed', problem, {
        hint:
          'OpenBao: add the same audit stanza on every peer, and reload each (kill -HUP). HashiCorp Vault: run ' +
          'vault audit enable, with the root token that gpg decrypts from issued/root-token.pgp. Every peer must be able to write the log file. Then resume.',
      });
    },
  };
}

/** Verifies break-glass access: the non-root ceremony credentials can start a rotation and a root generation. */
export function verifyBreakGlassStep(
  script: InitScript,
  rootToken: RootTokenSession,
  passwordCache: UserpassPasswordCache,
): CeremonyStep {
  return {
    id: 'way-back',
    title: 'verify that the ceremony credentials can start and cancel a key rotation and a root token generation',
    who: 'administrator',
    done: (run) => rootToken.finished(run),
    async run(run) {
      const authConfig = script['ceremony-login'];
      if (authConfig === undefined) {
        throw new QuorateError(
          'no-way-back',
          'the ceremony script has no ceremony-login (the credentials for later ceremonies), so the root token was not revoked',
          {
            hint:
              'Revoking the root token without other credentials that can start a key rotation would lock you out. ' +
              'Run `quorate ceremony new init` to generate a script with the `ceremony-login` setting. The encrypted root token is in issued/.',
          },
        );
      }
      const session = await logInWithCeremonyCredentials(run, authConfig, passwordCache);
      try {
        const { recoverySeal } = await session.peer.sealStatus({ signal: run.signal });
        await verifyBreakGlassAccess(run, session, recoverySeal);
      } finally {
        await session.request(...apiCall('tokenRevokeSelf'), {}).catch(() => undefined);
        session.close();
      }
    },
  };
}

/** Revokes the root token and verifies the revocation. */
export function revokeRootTokenStep(
  script: InitScript,
  rootToken: RootTokenSession,
  passwordCache: UserpassPasswordCache,
): CeremonyStep {
  return {
    id: 'revoke',
    title: 'take an inventory of the cluster, revoke every token, and verify that the root token is invalid',
    who: 'administrator',
    done: (run) => isRootTokenRevoked(run) && areRootTokensCounted(run),
    async run(run) {
      if (!isRootTokenRevoked(run)) await revokeInitialRootToken(run, script, rootToken);
      const authConfig = script['ceremony-login'];
      if (authConfig !== undefined) await assertNoRootTokensRemain(run, authConfig, passwordCache);
    },
  };
}

async function revokeInitialRootToken(
  run: CeremonyContext,
  script: InitScript,
  rootToken: RootTokenSession,
): Promise<void> {
  if (!isBreakGlassVerified(run.events)) {
    throw new QuorateError(
      'no-way-back',
      'the root token was not revoked, because break-glass access without it has not been verified',
    );
  }
  if (await rootToken.gone(run)) {
    await noteMissingInventory(run);
    await run.record({
      event: 'token.revoked',
      accessor: 'unknown',
      proof: 'GET auth/token/lookup-self returned 403 when the ceremony was resumed',
    });
    return;
  }
  const session = await rootToken.session(run);
  const { accessor } = rootToken;
  await takeInventory(run, session, script, accessor);
  await recordAuditHmacs(run, { accessor }, () => session.at(session.peer));
  await revokeTokenAndVerify(run, session, accessor);
  rootToken.close();
}

/** Checks for other root tokens, which stay valid after this ceremony's root token is revoked. */
async function assertNoRootTokensRemain(
  run: CeremonyContext,
  authConfig: CeremonyAuthConfig,
  passwordCache: UserpassPasswordCache,
): Promise<void> {
  const session = await logInWithCeremonyCredentials(run, authConfig, passwordCache);
  try {
    const rootTokenCount = await countRootTokens(session);
    await run.record({
      event: 'check',
      code: ROOT_TOKENS_CHECK,
      ok: rootTokenCount === 0,
      finding:
        rootTokenCount === undefined
          ? 'root tokens were not counted: the ceremony token is not permitted to list accessors'
          : `${rootTokenCount} root tokens remain`,
      facts: { left: rootTokenCount ?? null },
    });
    if (rootTokenCount !== undefined && rootTokenCount > 0) {
      throw new QuorateError('server-error', `${rootTokenCount} other root tokens are still valid`, {
        hint: 'Find them with LIST auth/token/accessors, revoke them by accessor, and resume the ceremony.',
      });
    }
  } finally {
    await session.request(...apiCall('tokenRevokeSelf'), {}).catch(() => undefined);
    session.close();
    passwordCache.forget();
  }
}

function isRootTokenRevoked(run: CeremonyContext): boolean {
  return run.events.some(({ event }) => event === 'token.revoked');
}

/** Reports whether the last count found no root tokens, or the ceremony token was not permitted to count them. */
function areRootTokensCounted(run: CeremonyContext): boolean {
  const last = findRecordedChecks(run.events, ROOT_TOKENS_CHECK).at(-1);
  return last !== undefined && (last.facts?.['left'] ?? 0) === 0;
}
