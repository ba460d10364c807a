import type { SnapshotMetadata } from './inspect.ts';

type Keys = Pick<SnapshotMetadata, 'flavour' | 'seal' | 'keyId' | 'rotationNonce' | 'sealKeyId'>;

/**
 * Explains how the keys of a cluster differ between two of its snapshots. `keyId` alone cannot: with auto-unseal, the
 * active node also re-encrypts the unchanged recovery key when the seal has a new key.
 * @returns `shares` if the shares may have changed; `none` if they have not; `seal` if a new seal key explains the
 * difference, but would also hide a rotation of the shares between the two snapshots.
 */
export function classifyKeyChange(before: Keys, after: Keys): 'none' | 'seal' | 'shares' {
  if (before.keyId === after.keyId) return 'none';
  if (before.rotationNonce !== after.rotationNonce) return 'shares';
  // HashiCorp Vault 2.0.1 stores the nonce of every rotation. OpenBao 2.7.2 stores none.
  const storesNonce = [before, after].every((one) => one.flavour === 'vault' && one.rotationNonce !== undefined);
  if (storesNonce) return 'none';
  if (before.seal !== after.seal) return 'seal';
  const [from, to] = [before.sealKeyId, after.sealKeyId];
  // A re-encryption covers the root key too. A rotation of the shares encrypts only the recovery key.
  const isReencrypted = to.recoveryKey !== '' && to.recoveryKey !== from.recoveryKey && to.recoveryKey === to.rootKey;
  return isReencrypted ? 'seal' : 'shares';
}
