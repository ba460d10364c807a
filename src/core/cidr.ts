import { BlockList, isIPv4, isIPv6, SocketAddress } from 'node:net';
import * as v from 'valibot';

interface Network {
  readonly address: string;
  readonly family: 'ipv4' | 'ipv6';
  readonly length: number;
}

/** Parses a CIDR block, or returns undefined. An address without a prefix length is a single-host network. */
function readNetwork(text: string): Network | undefined {
  const [address = '', length, ...extraParts] = text.split('/');
  const family = isIPv4(address) ? 'ipv4' : isIPv6(address) && !address.includes('%') ? 'ipv6' : undefined;
  const bits = family === 'ipv4' ? 32 : 128;
  if (family === undefined || extraParts.length > 0 || (length !== undefined && !/^\d{1,3}$/.test(length)))
    return undefined;
  if (Number(length ?? 0) > bits) return undefined;
  return { address: new SocketAddress({ address, family }).address, family, length: Number(length ?? bits) };
}

/** Explains why a server would reject or misread `text` as a CIDR block. */
function describeCidrError(text: string): string {
  if (/(?:^|\.)0\d/.test(text)) return 'remove leading zeros: some programs read such numbers as octal';
  if (/\/\d+\./.test(text)) return 'use a prefix length, such as /24, instead of a netmask';
  if (text.includes('%')) return 'remove the IPv6 zone (% and the interface name)';
  return 'expected a CIDR block such as 10.20.0.0/16';
}

/**
 * A CIDR block or single address, normalised to the form that servers store: `10.20.0.0/16`, `fd00::/8`. Redundant
 * zeros make servers corrupt an AppRole's IPv6 networks (OpenBao 2.7.2, Vault 1.14.0).
 */
export const cidrSchema = v.pipe(
  v.string(),
  v.rawTransform(({ dataset, addIssue, NEVER }): string => {
    const network = readNetwork(dataset.value);
    if (network === undefined) addIssue({ message: describeCidrError(dataset.value) });
    else if (network.family === 'ipv6' && network.address.includes('.'))
      addIssue({ message: 'use plain IPv4 notation, such as 10.0.0.1' });
    else return `${network.address}/${network.length}`;
    return NEVER;
  }),
);

/**
 * Reports whether an IP address is in a network. False if either is invalid.
 * @param cidr a CIDR block, or a single address, which servers return without a prefix length.
 */
export function isInNetwork(address: string, cidr: string): boolean {
  const network = readNetwork(cidr);
  if (network === undefined) return false;
  const list = new BlockList();
  list.addSubnet(network.address, network.length, network.family);
  return list.check(address, isIPv6(address) ? 'ipv6' : 'ipv4');
}

/** Reports whether two lists denote the same networks, regardless of notation. */
export function areSameNetworks(first: readonly string[], second: readonly string[]): boolean {
  const isIn = (list: readonly string[], one: string): boolean => list.some((other) => isSameNetwork(one, other));
  return first.every((one) => isIn(second, one)) && second.every((one) => isIn(first, one));
}

function isSameNetwork(one: string, other: string): boolean {
  const [a, b] = [readNetwork(one), readNetwork(other)];
  if (a === undefined || b === undefined) return one === other;
  return a.family === b.family && a.length === b.length && isInNetwork(b.address, one);
}
