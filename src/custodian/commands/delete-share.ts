import { selectStoredShare } from '../store/choose-share.ts';
import type { StoredShareState } from '../store/share-state.ts';
import { deleteCustodianShare, matchesRosterEntry } from '../store/share-store.ts';
import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { describeStoredShare, loadShareInventory, loadReviewedRosters } from './stored-shares.ts';

const DELETION_WARNINGS: Readonly<Record<StoredShareState, string>> = {
  live: 'The cluster currently uses this share. If fewer than a threshold of shares remain, the cluster is lost.',
  pending:
    'The cluster will need this share once the ceremony that issued it completes, which may have happened already.',
  unknown: 'The cluster may currently use this share, or old snapshots may need it.',
  old: 'This share is needed to restore snapshots that were taken while the cluster used it.',
  void: 'This share was discarded before the cluster ever used it.',
};

/** `quorate custodian delete-share`: the only command that removes a share from the store. */
export const command = defineCommand({
  arguments: [{ name: 'ID', description: "the share's ID, as listed by `quorate custodian shares`" }],
  options: {
    'yes': { description: 'skip the confirmation; only for a replaced or discarded share' },
    'even-if-live': { description: 'with --yes: delete the share even if the cluster may still use it' },
  },
  examples: [
    {
      command: 'quorate custodian delete-share 3f9a1c0b7d2e',
      text: 'explains the consequences, and asks for confirmation',
    },
  ],
  async run(context, values, [id = '']) {
    const { output, prompts } = context;
    const share = selectStoredShare(await loadShareInventory(context), { id });
    const { cluster, generation, holder, state } = share;
    // Until the new roster is reviewed, only the administrator says that this share was replaced.
    const isReviewedAsLive = (await loadReviewedRosters(context)).some(({ shares }) =>
      matchesRosterEntry(share, shares),
    );
    const mayBeLive = isReviewedAsLive || (state !== 'old' && state !== 'void');
    output.warn(
      `${describeStoredShare(share)}. ${DELETION_WARNINGS[isReviewedAsLive && state !== 'live' ? 'unknown' : state]}`,
    );
    if (values.yes === true) {
      if (mayBeLive && values['even-if-live'] !== true) {
        throw new QuorateError('usage', '--yes does not delete a share that the cluster may still use', {
          hint: 'Remove --yes and confirm at a terminal, or add --even-if-live.',
        });
      }
    } else if (mayBeLive) {
      await prompts.typed('Delete it?', `delete ${cluster}`, { instead: '--yes --even-if-live' });
    } else if (!(await prompts.confirm('Delete it?', { instead: '--yes' }))) {
      throw new QuorateError('cancelled', 'the share was not deleted');
    }
    await deleteCustodianShare(share);
    output.result({ id, cluster, generation, holder, state, deleted: true }, () =>
      wrapLines(`Deleted ${describeStoredShare(share)}. Your backups and paper copies still have it.`),
    );
    return undefined;
  },
});
