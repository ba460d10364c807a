import type { QuorateError } from '../core/errors.ts';
import { toResponseError as serverRefusal } from '../vault/responses/errors.ts';
import type { VaultResponse } from '../vault/cluster/peer.ts';
import type { VaultTokenSession } from '../vault/auth/token-lifecycle.ts';

/** An authenticated Vault session, as used by the database code. */
export type VaultSession = VaultTokenSession;

const NO_POLICY_HINT = "The token's policies do not allow this. Use an auth role created by quorate db setup.";

/** Returns the error for a failed request whose status has no special meaning. See `serverRefusal`. */
export const databaseEngineError = (request: string, response: VaultResponse, hint?: string): QuorateError =>
  serverRefusal('the server', request, response, hint ?? (response.status === 403 ? NO_POLICY_HINT : undefined));
