import { resolveCustodianHome } from '../store/home-folder.ts';
import type { StoredShareWithState } from '../store/share-state.ts';
import { defineCommand } from '../../cli/command.ts';
import { EXIT } from '../../core/errors.ts';
import { formatTableToWidth, wrapLines } from '../../core/text-layout.ts';
import { loadShareInventory, SHARE_STATE_LABELS } from './stored-shares.ts';

/** `quorate custodian shares`: lists the stored shares and their states, without decrypting any. */
export const command = defineCommand({
  options: {},
  examples: [
    {
      command: 'quorate custodian shares',
      text: 'lists your shares; run it beside quorate.yaml to see which one is current',
    },
  ],
  async run(context) {
    const { output } = context;
    const inventory = await loadShareInventory(context);
    const shares = inventory.shares.toSorted(
      (a, b) => a.cluster.localeCompare(b.cluster) || b.generation - a.generation,
    );
    const { damaged } = inventory;
    output.result({ home: resolveCustodianHome(context.env), shares: shares.map(toJson), damaged }, (width) => {
      if (shares.length === 0) return ['No shares are stored. Add one with `quorate custodian add-share FILE`.'];
      const rows = shares.map(({ cluster, generation, state, holder, id }) => [
        cluster,
        generation.toString(),
        state === 'live' ? output.paint.good('live') : SHARE_STATE_LABELS[state],
        holder,
        id,
      ]);
      return [
        ...formatTableToWidth(rows, ['cluster', 'generation', 'state', 'holder', 'id'], width),
        ...shares.flatMap(({ id, reason }) =>
          reason === undefined ? [] : ['', ...wrapLines(`The state of ${id} is unknown: ${reason}`)],
        ),
      ];
    });
    for (const file of damaged) {
      output.warn(`${file} or its metadata file is corrupt. Restore both from your backup, or add the share again.`);
    }
    return damaged.length === 0 ? EXIT.done : EXIT.unverified;
  },
});

function toJson(share: StoredShareWithState): Record<string, unknown> {
  const { id, cluster, generation, holder, ceremony = null, state, reason = null, storedAt, file } = share;
  return { id, cluster, generation, holder, ceremony, state, reason, storedAt, file };
}
