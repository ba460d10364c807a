import { type Finding, notice } from '../../findings.ts';
import type { Write } from '../../first-writes.ts';
import type { PreflightRun } from '../../kind.ts';
import { LOCK_PLACE } from '../../lock.ts';
import { REMOTE_POLICY, ticketRoleWrites } from '../../remote/ticket-role.ts';
import type { CeremonyLogin } from './login.ts';
import type { InitScript } from './script.ts';

/** The effects of `remote-custodians` in an init script. */

export function listTicketWrites(script: InitScript): readonly Write[] {
  return script['remote-custodians'] === true ? ticketRoleWrites(LOCK_PLACE.mount) : [];
}

export function withRemotePolicy(script: InitScript, login: CeremonyLogin): CeremonyLogin {
  if (script['remote-custodians'] !== true) return login;
  return { ...login, policies: [...new Set([...login.policies, REMOTE_POLICY])] };
}

export function remoteFaults(script: InitScript): readonly string[] {
  if (script['remote-custodians'] === true && script.namespace !== undefined) {
    return ['remote-custodians cannot be combined with namespace: its ticket role does not cover namespaces'];
  }
  return listTicketWrites(script)
    .filter(({ path }) => script['first-writes'].some((one) => one.path === path))
    .map(({ path }) => `first-writes: ${path} is also written by remote-custodians; remove one of the two`);
}

/** Custodians who are remote for the init will probably be remote for later ceremonies too. */
export function warnOfMissingTickets(script: InitScript, { remote }: PreflightRun): readonly Finding[] {
  if (remote === undefined || script.namespace !== undefined || script['remote-custodians'] !== undefined) return [];
  return [
    notice(
      'tickets',
      'The script does not set remote-custodians, so later remote rotations, drills and root token generations cannot issue tickets. ' +
        'Set it to true, or to false if the custodians will have their own credentials.',
    ),
  ];
}
