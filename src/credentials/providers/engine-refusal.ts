import type { QuorateError } from '../../core/errors.ts';
import type { Reply } from '../../vault/peer.ts';
import { isUnrouted, refusal } from '../../vault/refusal.ts';
import type { RoleRequest } from '../role-request.ts';

/**
 * Describes a request that a secrets engine refused, or that found no engine.
 * @param request such as `POST pki/issue/web`. @param hint for a refusal.
 */
export function engineRefusal(
  { mount, role }: Pick<RoleRequest, 'mount' | 'role'>,
  request: string,
  reply: Reply,
  hint?: string,
): QuorateError {
  const missing = `No secrets engine is mounted at ${mount}. Enable it (see docs/exec.md), or prefix the role with the correct mount, such as team/${mount}/${role}.`;
  return refusal('the server', request, reply, isUnrouted(reply) ? missing : hint);
}

/** Returns the hint that names the policy rule for a request. */
export const capabilityHint = (path: string, capability: 'read' | 'update'): string =>
  `The token needs: path "${path}" { capabilities = ["${capability}"] }`;
