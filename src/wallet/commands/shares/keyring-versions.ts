import { formatTableToWidth } from '../../../core/text-layout.ts';
import { findSealingVersion, listUsableVersions } from '../../keyring/keys.ts';
import type { KeyringVersion, ShareHeader } from '../../shares/envelope.ts';

/** Renders the table of a keyring's versions. */
export function formatKeyringVersions(
  header: Pick<ShareHeader, 'epoch' | 'versions'>,
  isBackedUp: boolean,
  width: number,
): string[] {
  const usable = listUsableVersions(header, isBackedUp);
  const describe = (one: KeyringVersion): string => {
    if (one.destroyed !== undefined) return `destroyed by ${one.destroyed.by} on ${one.destroyed.time.slice(0, 10)}`;
    if (!usable.includes(one)) return 'withheld until it is backed up';
    if (one.imported) return 'imported; for --key-version';
    return one.version === findSealingVersion(usable) ? 'seals new records' : 'opens old records';
  };
  const rows = (header.versions ?? []).map((one) => [one.version.toString(), one.created.slice(0, 10), describe(one)]);
  return formatTableToWidth(rows, ['version', 'added', 'state'], width);
}
