import type { SharePromptDetails } from '../people/participant-prompts.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { formatCount, formatTable, wrapLines } from '../../core/text-layout.ts';

const TABLE_WIDTH_COLUMNS = 80;
/** A longer word than this is a reason, and goes below the table. */
const MAX_STATUS_CHARACTERS = 14;

/**
 * Where every peer stands, side by side as long as that fits a terminal of 80 columns, else one below the other.
 * Reasons why a peer gets no shares go below the table.
 */
export function formatShareProgressTable(peers: SharePromptDetails['peers'], label = 'shares'): string[] {
  const isReason = (status: string): boolean => status.length > MAX_STATUS_CHARACTERS;
  const rows = peers.map(({ name, status }) => [name, isReason(status) ? 'left out' : status] as const);
  const across = formatTable([
    ['  '.padEnd(label.length + 2), ...rows.map(([name]) => name)],
    [`  ${label}`, ...rows.map(([, word]) => word)],
  ]);
  const table = across.every((line) => line.length <= TABLE_WIDTH_COLUMNS)
    ? across
    : formatTable(rows.map(([name, word]) => [`  ${name}`, word]));
  const reasons = peers.filter(({ status }) => isReason(status));
  return [
    ...table,
    ...reasons.flatMap(({ name, status }) => wrapLines(prefixWithPeerName(name, status), TABLE_WIDTH_COLUMNS, '  ')),
  ];
}

/** What the ceremony is about, in one line: `prod-eu   3 peers   threshold 3 of 5`. */
export function formatClusterAndThresholdHeading({ cluster, peers, needed, shares }: SharePromptDetails): string {
  const count = peers.length === 0 ? [] : [formatCount(peers.length, 'peer', 'peers')];
  return [cluster, ...count, `threshold ${needed}${shares === undefined ? '' : ` of ${shares}`}`].join('   ');
}
