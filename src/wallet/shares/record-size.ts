import { QuorateError } from '../../core/errors.ts';
import type { ShareEpochState, Wallet } from './share-version-state.ts';

/** The read limit of the two files that contain a commit record: the node's own copy, and a backup's manifest. */
export const MAX_RECORD_FILE_BYTES = 2 << 20;
/** Room for a manifest's own fields: the largest header, and the custodians. */
const MANIFEST_FIELDS_BYTES = 768 << 10;
/** A `commit` statement's name, signature and indentation in a manifest. */
const STATEMENT_OVERHEAD_BYTES = 256;

/**
 * Checks, before an epoch is committed, that its record will be readable from those files.
 * @throws QuorateError `share-invalid`.
 */
export function assertRecordFitsFiles(wallet: Wallet, { epoch, members, record, commit = '' }: ShareEpochState): void {
  const texts = [
    ...record.filter(({ kind }) => kind === 'staged').map(({ text }) => text),
    ...members.map(() => commit),
  ];
  const bytes = texts.reduce(
    (sum, text) => sum + Buffer.byteLength(JSON.stringify(text)) + STATEMENT_OVERHEAD_BYTES,
    0,
  );
  if (bytes <= MAX_RECORD_FILE_BYTES - MANIFEST_FIELDS_BYTES) return;
  throw new QuorateError(
    'share-invalid',
    `the commit record of epoch ${epoch} of ${wallet.name} would be too large for a backup`,
    {
      hint: 'The epoch is not committed. State only the public key in "commitment", and keep the other points in the share.',
    },
  );
}
