import { QuorateError } from '../../../core/errors.ts';
import { AUTO_UNSEAL_FAILURE_HINT } from '../../../vault/responses/auto-unseal-error.ts';
import { SEALED_AUTO_UNSEAL_HINT } from '../../cluster/diagnose-cluster.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { type UnsealFailure, formatPeerNameList, type SealedPeer } from '../../unseal/peer-unseal-state.ts';

/** Tells the custodians that their shares may not be needed, or may not be enough. */
export function printAutoUnsealNotice(run: CeremonyContext, peers: readonly SealedPeer[]): void {
  run.people.say(
    `Auto-unseal is configured on ${formatPeerNameList(peers)}. Recovery key shares unseal such a server only while its HSM or key ` +
      'service works.',
  );
}

/**
 * Returns the error for auto-unseal peers that are still sealed.
 * @param unsealFailures the unseal failures, if any shares were submitted.
 */
export function autoUnsealFailedError(
  peers: readonly SealedPeer[],
  unsealFailures: readonly UnsealFailure[] = [],
): QuorateError {
  const types = [...new Set(peers.map(({ seal }) => seal.type))].sort().join(', ');
  const sealFailures = unsealFailures.filter(({ cause }) => cause === 'seal-failure');
  return new QuorateError('not-ready', `still sealed, with auto-unseal (${types}): ${formatPeerNameList(peers)}`, {
    faults: sealFailures.map(({ why }) => ({ message: why })),
    hint:
      sealFailures.length === 0
        ? SEALED_AUTO_UNSEAL_HINT
        : `${AUTO_UNSEAL_FAILURE_HINT} Then run quorate unseal again.`,
  });
}
