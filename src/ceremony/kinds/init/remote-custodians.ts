import { type PreflightFinding, preflightNotice } from '../../preflight/findings.ts';
import type { PreflightContext } from '../../engine/ceremony-kind.ts';
import { REMOTE_CEREMONY_POLICY } from '../../../ceremony-protocol/tickets/custodian-token-role.ts';
import type { CeremonyAuthConfig } from '../../../ceremony-protocol/scripts/auth-method-schema.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';

export function addRemoteCustodianPolicy(script: InitScript, authConfig: CeremonyAuthConfig): CeremonyAuthConfig {
  if (script['remote-custodians'] !== true) return authConfig;
  return { ...authConfig, policies: [...new Set([...authConfig.policies, REMOTE_CEREMONY_POLICY])] };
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
