import { expect, it } from 'vitest';
import { mergeHaAndRaftMembers, derivePeerName } from '../../../src/ceremony/adopt-existing-cluster/cluster-members.ts';

const ha = (host: string, port: number, active = false) => ({
  host,
  api: `https://${host}:${port}`,
  cluster: `${host}:${port + 1}`,
  active,
});

it('joins what the cluster tells clients with the list of its members, also of those that are sealed', () => {
  const raft = [
    { id: 'node-1', cluster: 'a.example:8201', leads: true },
    { id: '2d9c8d4e-0a3b-4a52-8a63-0f5b6c7d8e9f', cluster: 'b.example:8201', leads: false },
    { id: 'node-3', cluster: 'c.example:8201', leads: false },
  ];
  const { nodes, complete } = mergeHaAndRaftMembers([ha('a.example', 8200, true), ha('b.example', 8200)], raft);
  expect(complete).toBe(true);
  expect(nodes.map(({ name, address }) => [name, address])).toEqual([
    // An id that the server made up says nothing to people.
    ['b.example', 'https://b.example:8200'],
    ['node-1', 'https://a.example:8200'],
    ['node-3', undefined],
  ]);
});

it('gives every peer a name of its own', () => {
  const { nodes, complete } = mergeHaAndRaftMembers([ha('vm', 8200, true), ha('vm', 8210), ha('Zoë', 8200)], []);
  expect(nodes.map(({ name }) => name)).toEqual(['vm', 'vm-8211', 'Zo-']);
  expect(complete).toBe(false);
});

it.each([
  ['https://vault-2.example:8200', 'vault-2.example'],
  ['https://vault-1.example:8210', 'vault-1.example-8210'],
  ['https://localhost:18200', 'localhost-18200'],
  ['http://127.0.0.1:18201', '127.0.0.1-18201'],
  ['https://vault-1.example', 'peer-2'],
])('names the server at %s so that an operator can find it', (address, name) => {
  expect(derivePeerName(address, new Set(['vault-1.example']))).toBe(name);
});
