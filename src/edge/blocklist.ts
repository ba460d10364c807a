import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../core/diagnostic-finding.ts';
import { formatDuration } from '../core/duration.ts';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import { formatCount } from '../core/text-layout.ts';
import type { ParsedBlocklist } from './blocklist-parser.ts';

/** A loopback address that is always blocked, so that blocking can be tested on the proxy. */
export const BLOCKLIST_TEST_ADDRESS = '127.0.0.254';
export const BLOCKLIST_TEST_ENTRY_NAME = 'trial';

/** The proxies' map file of blocked networks, each with the name of its source list. */
export const BLOCKLIST_MAP_FILE = '/etc/haproxy/quorate/refused.map';

/** Larger than the limit of one list: the map merges all lists, and repeats a list's name on every line. */
export const MAX_BLOCKLIST_MAP_BYTES = 256 << 20;

/** A source of addresses to block. */
export interface BlocklistSource {
  readonly name: string;
  /** The age in seconds after which the list is stale. */
  readonly maxAgeSeconds: number;
  /**
   * Reads the current list, and its age in seconds.
   * @throws QuorateError if it cannot be read.
   */
  readonly read: () => Promise<ParsedBlocklist & { readonly ageSeconds: number }>;
}

/** The networks of each source, by its name. */
type BlockedNetworks = ReadonlyMap<string, readonly string[]>;

/**
 * Reads all sources. A broken source keeps its previous entries, so that a failed or partial download neither unblocks
 * nor wrongly blocks any client.
 */
export async function refreshBlocklists(
  sources: readonly BlocklistSource[],
  previous: BlockedNetworks,
): Promise<{ readonly refused: BlockedNetworks; readonly findings: readonly Finding[] }> {
  const refused = new Map<string, readonly string[]>([[BLOCKLIST_TEST_ENTRY_NAME, [BLOCKLIST_TEST_ADDRESS]]]);
  const findings: Finding[] = [];
  for (const { name, maxAgeSeconds, read } of sources) {
    const checkId = createCheckIdForObject('list', name);
    const previousNetworks = previous.get(name) ?? [];
    const keepPrevious = (reason: string, hint = 'Check the job that downloads this blocklist.'): void => {
      refused.set(name, previousNetworks);
      const kept =
        previousNetworks.length === 0
          ? 'this list blocks no addresses'
          : `keeping its ${previousNetworks.length} previous entries`;
      findings.push(errorFinding(checkId, `${reason}: ${kept}`, hint));
    };
    try {
      const { networks, tooWide, invalidCount, isSweeping, isBare, ageSeconds } = await read();
      if (networks.length === 0 && !isBare) {
        keepPrevious('contains no IP addresses');
        continue;
      }
      if (invalidCount > networks.length) {
        keepPrevious('contains mostly invalid entries');
        continue;
      }
      if (isSweeping) {
        keepPrevious('would block most of the Internet');
        continue;
      }
      refused.set(name, networks);
      const size = formatCount(networks.length, 'network', 'networks');
      if (ageSeconds > maxAgeSeconds) {
        findings.push(
          errorFinding(
            checkId,
            `is ${formatDuration(ageSeconds)} old: ${size}`,
            'Check the job that downloads this blocklist.',
          ),
        );
      } else {
        findings.push(okFinding(checkId, size));
      }
      if (invalidCount > 0)
        findings.push(
          warningFinding(checkId, `skipped ${formatCount(invalidCount, 'invalid entry', 'invalid entries')}`),
        );
      if (tooWide.length > 0) {
        findings.push(
          warningFinding(checkId, `skipped networks that are too large to block: ${tooWide.slice(0, 5).join(', ')}`),
        );
      }
    } catch (error) {
      // A new download does not fix a mistake in the settings.
      const hint = isQuorateError(error, 'usage') ? error.hint : undefined;
      keepPrevious(error instanceof Error ? error.message : 'cannot be read', hint);
    }
  }
  return { refused, findings };
}

/**
 * Renders an HAProxy map file. A network that is in several lists is attributed to the first.
 * @throws QuorateError `file-invalid` if the next refresh could not read the file.
 */
export function renderBlocklistMap(blocked: BlockedNetworks): string {
  const seen = new Set<string>();
  const lines: string[] = [];
  for (const [name, networks] of blocked) {
    for (const network of networks) {
      if (seen.has(network)) continue;
      seen.add(network);
      lines.push(`${network} ${name}\n`);
    }
  }
  if (lines.reduce((size, line) => size + line.length, 0) > MAX_BLOCKLIST_MAP_BYTES) {
    throw new QuorateError(
      'file-invalid',
      `the blocklist map would be larger than ${MAX_BLOCKLIST_MAP_BYTES >> 20} MiB`,
      {
        hint: 'The previous map stays in effect. Use fewer or shorter blocklists.',
      },
    );
  }
  return lines.join('');
}

export function parseBlocklistMap(text: string): BlockedNetworks {
  const blocked = new Map<string, string[]>();
  for (const line of text.split('\n')) {
    const [network = '', name] = line.split(' ');
    if (name === undefined) continue;
    const networks = blocked.get(name);
    if (networks === undefined) blocked.set(name, [network]);
    else networks.push(network);
  }
  return blocked;
}
