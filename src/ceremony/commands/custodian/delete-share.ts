import { chooseShare } from '../../custodian/choose-share.ts';
import type { ShareState } from '../../custodian/share-state.ts';
import { deleteShare } from '../../custodian/share-store.ts';
import { defineCommand } from '../../../cli/command.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/layout.ts';
import { describeShare, loadInventory } from './stored-shares.ts';

const CONSEQUENCES: Readonly<Record<ShareState, string>> = {
  live: 'This is the live share. If too few custodians have theirs, the cluster is lost.',
  pending: 'This share becomes the live one when its ceremony completes, which may have happened already.',
  unknown: 'This may be the live share, or one that old snapshots need.',
  old: 'Snapshots that were taken while this share was live cannot be opened without shares of its generation.',
  void: 'This share was never in effect.',
};

/** `quorate custodian delete-share`: the only way in which a share leaves the store. */
export const command = defineCommand({
  arguments: [{ name: 'ID', description: 'the ID that `quorate custodian shares` shows' }],
  options: {
    'yes': { description: 'do not ask; only for an old or void share' },
    'even-if-live': { description: 'with --yes: also a share that is, or may be, the live one' },
  },
  examples: [{ command: 'quorate custodian delete-share 3f9a1c0b7d2e', text: 'says what you lose, and asks' }],
  async run(context, values, [id = '']) {
    const { output, prompts } = context;
    const share = chooseShare(await loadInventory(context), { id });
    const { cluster, generation, holder, state } = share;
    const mayBeLive = state !== 'old' && state !== 'void';
    output.warn(`${describeShare(share)}. ${CONSEQUENCES[state]}`);
    if (values.yes === true) {
      if (mayBeLive && values['even-if-live'] !== true) {
        throw new QuorateError('usage', '--yes does not delete a share that may be live', {
          hint: 'Leave --yes out and confirm at a terminal, or add --even-if-live.',
        });
      }
    } else if (mayBeLive) {
      await prompts.typed('Delete it?', `delete ${cluster}`, { instead: '--yes --even-if-live' });
    } else if (!(await prompts.confirm('Delete it?', { instead: '--yes' }))) {
      throw new QuorateError('cancelled', 'the share was not deleted');
    }
    await deleteShare(share);
    output.result({ id, cluster, generation, holder, state, deleted: true }, () =>
      wrapLines(`Deleted ${describeShare(share)}. Your backups and paper copies still have it.`),
    );
    return undefined;
  },
});
