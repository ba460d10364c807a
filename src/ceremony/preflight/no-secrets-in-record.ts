import { dirname, join, resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { isAddressOrPathSafeToRecord } from '../../record/events.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import type { BaseCeremonyScript } from '../../ceremony-protocol/scripts/common-fields.ts';
import type { CeremonyCluster } from '../../ceremony-protocol/cluster/cluster-access.ts';

/**
 * Rejects, before the ceremony starts, settings that the record would reject later: peer names, peer addresses and the
 * snapshot folder. Values in the script were already checked when it was loaded.
 * @param folder the ceremony's folder. Snapshots are saved next to it unless the script names another location.
 * @throws QuorateError `usage`, without the rejected value.
 */
export function assertNoSecretsInRecordedSettings(
  script: BaseCeremonyScript,
  environment: { readonly cluster: CeremonyCluster; readonly scriptFolder: string },
  folder: string,
): void {
  for (const [index, { name, address }] of environment.cluster.peers.entries()) {
    const peer = `of the cluster's peer ${index + 1}`;
    if (mayContainSecret(name)) throw unrecordableValueError(`the name ${peer}`);
    if (!isAddressOrPathSafeToRecord(address)) throw unrecordableValueError(`the address ${peer}`);
  }
  const { snapshot } = script as { snapshot?: { folder?: string } };
  const snapshotFolder =
    snapshot?.folder === undefined ? dirname(folder) : resolve(environment.scriptFolder, snapshot.folder);
  if (!isAddressOrPathSafeToRecord(join(snapshotFolder, 'snapshot')))
    throw unrecordableValueError('the path of the records or snapshots folder');
}

function unrecordableValueError(description: string): QuorateError {
  return new QuorateError(
    'usage',
    `${description} cannot be written to the ceremony record: it looks like a share or a token, or is too long`,
    {
      hint: 'Nothing was changed. Change that value; if it is a share or a token, treat it as compromised.',
    },
  );
}
