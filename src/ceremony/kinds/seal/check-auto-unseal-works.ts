import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { AUTO_UNSEAL_FAILURE_HINT } from '../../../vault/responses/auto-unseal-error.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { withPeerSession } from '../../../ceremony-protocol/cluster/active-node.ts';
import { testAutoUnsealEncryption } from '../../rotation/check-seal-can-encrypt.ts';
import type { PeerStatus } from '../../../ceremony-protocol/cluster/peer-status.ts';

const OVERRIDE_COMMAND = 'quorate seal --without-quorum';
const MULTI_HSM_HINT =
  'A seal with several HSMs can unseal with its threshold of HSMs, but needs encrypt_min of them to encrypt. Run quorate hsm doctor to see which HSMs respond.';

/**
 * Verifies that the auto-unseal seal can encrypt. If its HSM or key service is gone, the unsealed peers' memory holds
 * the last usable copy of the keys.
 * @returns the name of the tested peer.
 * @throws QuorateError `preflight-failed` if the seal fails or cannot be tested.
 */
export async function assertAutoUnsealWorks(run: CeremonyContext, statuses: readonly PeerStatus[]): Promise<string> {
  const active = statuses.find(({ state }) => state === 'active');
  if (active === undefined) throw sealUntestedError('there is no active node');
  const { peer, seal } = active;
  const storage = seal?.storageType ?? '';
  if (storage !== '' && storage !== 'raft')
    throw sealUntestedError(`the test needs Raft storage, and this is ${storage}`);
  const sealTest = await testSealOnPeer(run, peer);
  if (sealTest.result === 'encrypts') return peer.name;
  if (sealTest.result === 'unknown') throw sealUntestedError(sealTest.why);
  const risk =
    seal?.type === 'quorate-kms'
      ? `${MULTI_HSM_HINT} If too few HSMs respond: ${AUTO_UNSEAL_FAILURE_HINT} To seal the cluster anyway`
      : `${AUTO_UNSEAL_FAILURE_HINT} To seal the cluster at the risk of losing its data`;
  throw new QuorateError(
    'preflight-failed',
    `nothing was sealed, because the auto-unseal mechanism of ${peer.name} cannot encrypt, so the peer might not unseal again: ${sealTest.why}`,
    { hint: `${risk}: ${OVERRIDE_COMMAND}` },
  );
}

/** Tests the seal on one peer. An unresponsive key service makes the request time out. */
function testSealOnPeer(run: CeremonyContext, peer: Peer): ReturnType<typeof testAutoUnsealEncryption> {
  return withPeerSession(run, peer, testAutoUnsealEncryption).catch((error: unknown) => {
    rethrowUnexpected(error);
    throw sealUntestedError(error.message);
  });
}

function sealUntestedError(reason: string): QuorateError {
  return new QuorateError(
    'preflight-failed',
    `nothing was sealed, because auto-unseal could not be tested: ${reason}`,
    {
      hint: `Check that the HSM or key service is available and has the key. Then run: ${OVERRIDE_COMMAND}`,
    },
  );
}
