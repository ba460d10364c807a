import type { SharePromptDetails } from '../people/participant-prompts.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { formatCount, formatTable, wrapLines } from '../../core/text-layout.ts';

const TABLE_WIDTH_COLUMNS = 80;
/** A longer status is treated as a reason and printed below the table. */
const MAX_STATUS_CHARACTERS = 14;

/**
 * Formats each peer's progress: in columns if that fits 80 characters, else one peer per row. Reasons why a peer gets
 * no shares go below the table.
 */
export function formatShareProgressTable(peers: SharePromptDetails['peers'], label = 'shares'): string[] {
  const isReason = (status: string): boolean => status.length > MAX_STATUS_CHARACTERS;
  const rows = peers.map(({ name, status }) => [name, isReason(status) ? 'left out' : status] as const);
  const horizontalTable = formatTable([
    ['  '.padEnd(label.length + 2), ...rows.map(([name]) => name)],
    [`  ${label}`, ...rows.map(([, statusText]) => statusText)],
  ]);
  const table = horizontalTable.every((line) => line.length <= TABLE_WIDTH_COLUMNS)
    ? horizontalTable
    : formatTable(rows.map(([name, statusText]) => [`  ${name}`, statusText]));
  const reasons = peers.filter(({ status }) => isReason(status));
  return [
    ...table,
    ...reasons.flatMap(({ name, status }) => wrapLines(prefixWithPeerName(name, status), TABLE_WIDTH_COLUMNS, '  ')),
  ];
}

/** Formats the heading of the share prompts: `prod-eu   3 peers   threshold 3 of 5`. */
export function formatClusterAndThresholdHeading({ cluster, peers, needed, shares }: SharePromptDetails): string {
  const count = peers.length === 0 ? [] : [formatCount(peers.length, 'peer', 'peers')];
  return [cluster, ...count, `threshold ${needed}${shares === undefined ? '' : ` of ${shares}`}`].join('   ');
}
