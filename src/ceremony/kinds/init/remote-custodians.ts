import { type PreflightFinding, preflightNotice } from '../../preflight/findings.ts';
import type { ApiWrite } from '../../plan/apply-vault-api-writes.ts';
import type { PreflightContext } from '../../engine/ceremony-kind.ts';
import { CEREMONY_LOCK_LOCATION } from '../../cluster/ceremony-lock.ts';
import { REMOTE_CEREMONY_POLICY, buildCustodianTokenRoleAndPolicyRequests } from '../../remote/custodian-token-role.ts';
import type { CeremonyAuthConfig } from './auth-method-schema.ts';
import type { InitScript } from './script.ts';

/** Returns the writes that `remote-custodians` adds to an init script. */

export function buildCustodianTokenRoleRequests(script: InitScript): readonly ApiWrite[] {
  return script['remote-custodians'] === true
    ? buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount)
    : [];
}

export function addRemoteCustodianPolicy(script: InitScript, authConfig: CeremonyAuthConfig): CeremonyAuthConfig {
  if (script['remote-custodians'] !== true) return authConfig;
  return { ...authConfig, policies: [...new Set([...authConfig.policies, REMOTE_CEREMONY_POLICY])] };
}

export function validateRemoteCustodians(script: InitScript): readonly string[] {
  if (script['remote-custodians'] === true && script.namespace !== undefined) {
    return [
      'remote-custodians cannot be combined with namespace: the token role for custodians does not cover namespaces',
    ];
  }
  return buildCustodianTokenRoleRequests(script)
    .filter(({ path }) => script['first-writes'].some((one) => one.path === path))
    .map(({ path }) => `first-writes: the remote-custodians setting already writes ${path}; remove one of the two`);
}

/** Warns if a remote init omits `remote-custodians`: the custodians will probably be remote in later ceremonies too. */
export function warnIfCustodianTokenRoleMissing(
  script: InitScript,
  { remote }: PreflightContext,
): readonly PreflightFinding[] {
  if (remote === undefined || script.namespace !== undefined || script['remote-custodians'] !== undefined) return [];
  return [
    preflightNotice(
      'tickets',
      'The ceremony script does not set remote-custodians, so later remote rotations, drills and root token generations cannot issue tickets (Vault tokens for custodians). ' +
        'Set remote-custodians to true, or to false if the custodians will have their own credentials.',
    ),
  ];
}
