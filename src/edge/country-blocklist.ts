import { type CountryResponse, Reader } from 'mmdb-lib';
import { QuorateError } from '../core/errors.ts';

/** The countries to block, by ISO 3166 code: either the listed ones, or all other known ones. */
interface Countries {
  readonly codes: ReadonlySet<string>;
  readonly refused: 'these' | 'others';
}

const V4 = { first: 0n, end: 1n << 32n, bits: 32 } as const;
/** The global unicast range. No other IPv6 addresses arrive from the Internet. */
const V6 = { first: 0x2n << 124n, end: 0x4n << 124n, bits: 128 } as const;
/** The Teredo and 6to4 ranges, in which country databases repeat all of IPv4. */
const IPV4_TUNNEL_RANGES = [
  { first: 0x2001_0000n << 96n, end: 0x2001_0001n << 96n },
  { first: 0x2002n << 112n, end: 0x2003n << 112n },
];

/**
 * Lists the networks of the blocked countries, from a database in MaxMind's format (GeoLite2 Country, DB-IP). An
 * address without a country is never blocked.
 * @throws QuorateError `file-invalid` if the file is not such a database, or has no countries; `usage` as
 * `assertCountryCodesUsable`.
 */
export function listBlockedCountryNetworks(database: Uint8Array, { codes, refused }: Countries): readonly string[] {
  const networks: string[] = [];
  const knownCodes = new Set<string>();
  try {
    const reader = new Reader<CountryResponse>(Buffer.from(database));
    for (const space of reader.metadata.ipVersion === 6 ? [V4, V6] : [V4]) {
      for (let position: bigint = space.first; position < space.end;) {
        const tunnelRange =
          space === V6 ? IPV4_TUNNEL_RANGES.find(({ first, end }) => position >= first && position < end) : undefined;
        if (tunnelRange !== undefined) {
          position = tunnelRange.end;
          continue;
        }
        const address = space === V4 ? formatIpv4(position) : formatIpv6(position);
        const [record, prefix] = reader.getWithPrefixLength(address);
        const code = record?.country?.iso_code ?? record?.registered_country?.iso_code;
        if (code !== undefined) {
          knownCodes.add(code);
          if (codes.has(code) === (refused === 'these')) networks.push(`${address}/${prefix}`);
        }
        const size = 1n << BigInt(space.bits - prefix);
        position = (position / size + 1n) * size;
      }
    }
  } catch {
    // The library's errors refer to positions in the file, so report a general error below.
    knownCodes.clear();
  }
  if (knownCodes.size === 0)
    throw new QuorateError('file-invalid', 'the file is not a MaxMind country database (.mmdb)');
  assertCountryCodesUsable({ codes, refused }, knownCodes);
  return networks;
}

/**
 * A real country may be missing from the database, because some have no networks.
 * @throws QuorateError `usage` for any other missing code, or if no allowed country is in the database.
 */
function assertCountryCodesUsable({ codes, refused }: Countries, knownCodes: ReadonlySet<string>): void {
  const hint = 'Correct refuse.countries in quorate.yaml. Use ISO 3166 codes, such as GB for the United Kingdom.';
  const missing = [...codes].filter((code) => !knownCodes.has(code));
  const unknown = missing.filter((code) => !isCountryCode(code));
  if (unknown.length > 0) throw new QuorateError('usage', `unknown country code ${unknown.join(', ')}`, { hint });
  if (refused === 'others' && missing.length === codes.size) {
    const text = `would block every country, because the database has no networks for ${missing.join(', ')}`;
    throw new QuorateError('usage', text, { hint });
  }
}

/** Regions that `Intl` names, but that are groups of countries, placeholders or reserved by ISO 3166. */
const NON_COUNTRY_REGIONS = new Set('AC CP CQ DG EA EU EZ IC QO TA UN XA XB ZZ'.split(' '));

const isCountryCode = (code: string): boolean =>
  !NON_COUNTRY_REGIONS.has(code) &&
  new Intl.DisplayNames('en', { type: 'region', fallback: 'none' }).of(code) !== undefined &&
  // `Intl` also names aliases such as UK, which databases do not use.
  new Intl.Locale(`und-${code}`).region === code;

function formatIpv4(address: bigint): string {
  const number = Number(address);
  return [24, 16, 8, 0].map((shift) => ((number >>> shift) & 0xff).toString()).join('.');
}

function formatIpv6(address: bigint): string {
  const digits = address.toString(16).padStart(32, '0');
  return (digits.match(/.{4}/g) ?? []).map((group) => group.replace(/^0{1,3}/, '')).join(':');
}
