import { type CountryResponse, Reader } from 'mmdb-lib';
import { QuorateError } from '../core/errors.ts';

/** Which countries may not come, by their codes (ISO 3166): those that are named, or all others that are known. */
interface Countries {
  readonly codes: ReadonlySet<string>;
  readonly refused: 'these' | 'others';
}

const V4 = { first: 0n, end: 1n << 32n, bits: 32 } as const;
/** Global unicast addresses: no others come from outside. */
const V6 = { first: 0x2n << 124n, end: 0x4n << 124n, bits: 128 } as const;
/** Teredo and 6to4, where databases repeat all of IPv4. */
const IPV4_TUNNEL_RANGES = [
  { first: 0x2001_0000n << 96n, end: 0x2001_0001n << 96n },
  { first: 0x2002n << 112n, end: 0x2003n << 112n },
];

/**
 * The networks of all countries that are refused, by a database in MaxMind's format (GeoLite2 Country, DB-IP). An address
 * without a country is never among them.
 * @throws QuorateError `file-invalid` where it is no such database, or has no countries.
 */
export function listBlockedCountryNetworks(database: Uint8Array, { codes, refused }: Countries): readonly string[] {
  const networks: string[] = [];
  try {
    const reader = new Reader<CountryResponse>(Buffer.from(database));
    const known = new Set<string>();
    for (const space of reader.metadata.ipVersion === 6 ? [V4, V6] : [V4]) {
      for (let at: bigint = space.first; at < space.end;) {
        const repeated =
          space === V6 ? IPV4_TUNNEL_RANGES.find(({ first, end }) => at >= first && at < end) : undefined;
        if (repeated !== undefined) {
          at = repeated.end;
          continue;
        }
        const address = space === V4 ? formatIpv4(at) : formatIpv6(at);
        const [found, prefix] = reader.getWithPrefixLength(address);
        const code = found?.country?.iso_code ?? found?.registered_country?.iso_code;
        if (code !== undefined) {
          known.add(code);
          if (codes.has(code) === (refused === 'these')) networks.push(`${address}/${prefix}`);
        }
        const size = 1n << BigInt(space.bits - prefix);
        at = (at / size + 1n) * size;
      }
    }
    if (known.size > 0) return networks;
  } catch {
    // The library's errors name places in the file.
  }
  throw new QuorateError('file-invalid', 'the file is not a MaxMind country database (.mmdb)');
}

function formatIpv4(address: bigint): string {
  const number = Number(address);
  return [24, 16, 8, 0].map((shift) => ((number >>> shift) & 0xff).toString()).join('.');
}

function formatIpv6(address: bigint): string {
  const digits = address.toString(16).padStart(32, '0');
  return (digits.match(/.{4}/g) ?? []).map((group) => group.replace(/^0{1,3}/, '')).join(':');
}
