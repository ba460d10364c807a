import * as v from 'valibot';
import { expect, it } from 'vitest';
import { areSameNetworks, cidrSchema, isInNetwork } from '../../src/core/cidr.ts';

it.each([
  ['10.20.0.0/16', '10.20.0.0/16'],
  ['10.0.0.5/24', '10.0.0.5/24'],
  ['10.0.0.5', '10.0.0.5/32'],
  ['FD00::/8', 'fd00::/8'],
  ['2001:DB8:0000:0001:0:0:0:0/64', '2001:db8:0:1::/64'],
  ['fd00::1', 'fd00::1/128'],
])('reads %s as %s', (text, network) => {
  expect(v.parse(cidrSchema, text)).toBe(network);
  expect(v.parse(cidrSchema, network)).toBe(network);
});

it.each([
  ['010.0.0.5/24', 'octal'],
  ['10.0.0.0/255.255.255.0', 'instead of a netmask'],
  ['fe80::1%eth0', 'the interface'],
  ['::ffff:10.0.0.1', 'plain IPv4 notation'],
  ['10.0.0/24', 'a CIDR block such as'],
  ['10.0.0.0/33', 'a CIDR block such as'],
  ['fd00::/129', 'a CIDR block such as'],
  ['10.0.0.0/8/8', 'a CIDR block such as'],
  ['edge.example', 'a CIDR block such as'],
])('refuses %s, and says why', (text, says) => {
  expect(v.safeParse(cidrSchema, text).issues?.[0].message).toContain(says);
});

it.each([
  ['10.20.255.255', '10.20.0.0/16', true],
  ['10.21.0.0', '10.20.0.0/16', false],
  ['10.0.0.9', '10.0.0.5/24', true],
  ['10.0.0.5', '10.0.0.5', true],
  ['10.0.0.6', '10.0.0.5', false],
  ['192.0.2.1', '0.0.0.0/0', true],
  ['::ffff:10.0.0.5', '10.0.0.0/8', true],
  ['fd00::1', 'FD00::/8', true],
  ['fd00::2', 'fd00::1', false],
  ['fd00::1', '0.0.0.0/0', false],
  ['', '0.0.0.0/0', false],
  ['edge.example', '0.0.0.0/0', false],
  ['10.0.0.5', '10.0.0.0/', false],
  ['10.0.0.5', '10.0.0.0/33', false],
  ['10.0.0.5', '/run/vault.sock', false],
])('reports whether "%s" is in %s: %s', (address, network, expected) => {
  expect(isInNetwork(address, network)).toBe(expected);
});

it.each([
  ['10.0.0.5', '10.0.0.5/32', true],
  ['10.0.0.5/24', '10.0.0.0/24', true],
  ['FD00:0::/8', 'fd00::/8', true],
  ['10.0.0.0/24', '10.0.1.0/24', false],
  ['10.0.0.0/16', '10.0.0.0/24', false],
])('reports whether %s and %s are the same network: %s', (one, other, expected) => {
  expect(areSameNetworks([one], [other])).toBe(expected);
});
