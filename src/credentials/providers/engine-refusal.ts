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
  const missing = `No engine is mounted at ${mount}. Enable it, as docs/exec.md says, or put the mount of another one in front of the role, such as team/${mount}/${role}.`;
  return refusal('the server', request, reply, isUnrouted(reply) ? missing : hint);
}

/** Returns the hint that names the policy rule for a request. */
export const capabilityHint = (path: string, capability: 'read' | 'update'): string =>
  `The login needs: path "${path}" { capabilities = ["${capability}"] }`;
