import { QuorateError } from '../../core/errors.ts';
import type { VaultResponse } from '../cluster/peer.ts';

/** Hint for a failure of the HSM or KMS behind an auto-unseal seal. */
export const AUTO_UNSEAL_FAILURE_HINT =
  'Do not restart or seal any peer that is still unsealed. Restore access to the HSM or KMS key that the seal stanza specifies.';

/** A server could not check recovery shares, because its auto-unseal seal does not decrypt. The shares may be right. */
export class AutoUnsealError extends QuorateError {}

/**
 * Recognises the response to the last recovery share when the seal fails. Like the response to wrong shares, it has
 * status 400 and starts with `invalid key` (OpenBao 2.7.2, Vault 2.0.1).
 */
export function findAutoUnsealError(
  peer: string,
  { errors }: Pick<VaultResponse, 'errors'>,
): AutoUnsealError | undefined {
  const [, cause] = /recovery key.*?failed to decrypt encrypted stored keys:? *(.*)/s.exec(errors.join('; ')) ?? [];
  if (cause === undefined) return undefined;
  const message = `${peer} cannot verify the recovery shares, because its auto-unseal device fails to decrypt: ${cause}`;
  return new AutoUnsealError('server-error', message, { hint: AUTO_UNSEAL_FAILURE_HINT });
}
