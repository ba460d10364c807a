import type { QuorateError } from '../../core/errors.ts';
import type { VaultResponse } from '../../vault/cluster/peer.ts';
import { isUnmountedPathResponse, toResponseError } from '../../vault/responses/errors.ts';
import type { SecretsEngineRoleRequest } from '../parse-role-option.ts';

/**
 * Returns the error for a request that a secrets engine rejected, or that reached no engine.
 * @param request such as `POST pki/issue/web`.
 * @param hint the hint to use if the engine is mounted.
 */
export function secretsEngineError(
  { mount, role }: Pick<SecretsEngineRoleRequest, 'mount' | 'role'>,
  request: string,
  response: VaultResponse,
  hint?: string,
): QuorateError {
  const notMountedHint = `No secrets engine is mounted at ${mount}. Enable it (see docs/exec.md), or prefix the role with the correct mount, such as team/${mount}/${role}.`;
  return toResponseError('the server', request, response, isUnmountedPathResponse(response) ? notMountedHint : hint);
}

/** Returns the hint that names the policy rule for a request. */
export const missingCapabilityHint = (path: string, capability: 'read' | 'update'): string =>
  `The token needs: path "${path}" { capabilities = ["${capability}"] }`;
