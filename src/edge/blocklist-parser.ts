import { isIP } from 'node:net';
import { isRecord } from '../vault/responses/field-reader.ts';

/** What a list of addresses holds. */
export interface ParsedBlocklist {
  /** Addresses and networks, as HAProxy reads them. */
  readonly networks: readonly string[];
  /** Those so wide that they would shut out a continent. */
  readonly tooWide: readonly string[];
  /** Whether they are most of the Internet together (IPv4), as no list of attackers is. */
  readonly isSweeping: boolean;
  /** Whether it says that there is nobody to refuse, as CrowdSec does most of the time. */
  readonly isBare: boolean;
  /** How many entries are no addresses. */
  readonly strange: number;
}

/** The shortest prefix of a network that a list may refuse: an eighth of what a regional registry gives out at once. */
const MIN_PREFIX_BITS = { 4: 8, 6: 19 } as const;

/**
 * Reads a list of addresses and networks, one a line (what follows a blank, `#` or `;` is a comment), or the decisions of
 * CrowdSec in JSON, as `cscli decisions list -o json` and its local API write them; of those only bans count.
 */
export function parseBlocklist(text: string): ParsedBlocklist {
  const isJson = /^\s*(?:[[{]|null\s*$)/.test(text);
  const words = isJson ? decisions(text) : lines(text);
  const networks = new Set<string>();
  const tooWide: string[] = [];
  let [strange, addresses] = [0, 0];
  for (const word of words) {
    const [address = '', length, ...more] = word.split('/');
    const family = isIP(address);
    const bits = family === 6 ? 128 : 32;
    const prefix = length === undefined ? bits : /^\d{1,3}$/.test(length) ? Number(length) : -1;
    if ((family !== 4 && family !== 6) || more.length > 0 || prefix < 0 || prefix > bits) strange += 1;
    else if (prefix < MIN_PREFIX_BITS[family]) tooWide.push(word);
    else {
      networks.add(prefix === bits ? address : word);
      if (family === 4) addresses += 2 ** (32 - prefix);
    }
  }
  return {
    networks: [...networks],
    tooWide,
    strange,
    isSweeping: addresses > 2 ** 31,
    isBare: isJson && words.length === 0,
  };
}

function lines(text: string): string[] {
  return text.split(/\r\n|\n|\r/).flatMap((line) => {
    const [word = ''] = line.trim().split(/[\s#;,]/);
    return word === '' ? [] : [word];
  });
}

/** Stands for what is no decision: a word that is no address, which is counted as such. */
const UNKNOWN = ['unknown'];

/** Decisions are alone in a list, or in the alerts that led to them; without any, `cscli` 1.4.6 prints `null`. */
function decisions(text: string): readonly string[] {
  let found: unknown;
  try {
    found = JSON.parse(text);
  } catch {
    return UNKNOWN;
  }
  const within = (value: unknown): readonly string[] => {
    if (value === null) return [];
    if (Array.isArray(value)) return value.flatMap(within);
    if (!isRecord(value)) return UNKNOWN;
    if ('decisions' in value) return within(value['decisions']);
    const { value: address, scope, type } = value;
    // An error of its API is no decision, and must not let everybody in.
    if (typeof address !== 'string' || typeof scope !== 'string') return UNKNOWN;
    return type === 'ban' && /^(?:ip|range)$/i.test(scope) ? [address] : [];
  };
  return within(found);
}
