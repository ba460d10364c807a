import { expect, it } from 'vitest';
import {
  describeSnapshotRequirements,
  fetchSnapshotRequirements,
  listRequirementNotices,
} from '../../../src/ceremony/snapshot/requirements.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { mayContainSecret } from '../../../src/core/secret-detection.ts';
import type { PeerSession, VaultRequestOptions } from '../../../src/vault/cluster/peer.ts';

function fetchFrom(responses: Readonly<Record<string, unknown>>): ReturnType<typeof fetchSnapshotRequirements> {
  const read = (path: string, { query }: VaultRequestOptions): Promise<unknown> => {
    const response = responses[query?.['version'] === undefined ? path : `${path}?${query['version']}`];
    return response === undefined ? Promise.reject(new QuorateError('denied', 'denied')) : Promise.resolve(response);
  };
  const session = { inNamespace: () => ({ read }) } as unknown as PeerSession;
  return fetchSnapshotRequirements(session, new AbortController().signal);
}

it('keeps the targets of audit devices and the external plugins, and no other option or argument', async () => {
  const requires = await fetchFrom({
    'sys/audit': {
      'file/': { type: 'file', options: { file_path: '/var/log/audit.log', prefix: 'secret' } },
      'socket/': { type: 'socket', options: { address: '127.0.0.1:9090' } },
      'http/': { type: 'http', options: { uri: 'https://secret@logs.example', headers: 'secret' } },
      'syslog/': { type: 'syslog', options: null },
    },
    'sys/plugins/catalog': {
      detailed: [
        { type: 'auth', name: 'approle', builtin: true, version: 'v2.0.1+builtin' },
        { type: 'secret', name: 'eth', builtin: false, version: 'v1.0.0' },
        { type: 'auth', name: 'unreadable', builtin: false, version: '' },
      ],
    },
    'sys/plugins/catalog/secret/eth?v1.0.0': { command: 'eth-plugin', sha256: 'ab', args: ['secret'] },
  });
  expect(requires).toEqual({
    'audit-devices': [
      { path: 'file/', type: 'file', target: '/var/log/audit.log' },
      { path: 'socket/', type: 'socket', target: '127.0.0.1:9090' },
      { path: 'http/', type: 'http' },
      { path: 'syslog/', type: 'syslog' },
    ],
    'plugins': [
      { type: 'secret', name: 'eth', version: 'v1.0.0', command: 'eth-plugin', sha256: 'ab' },
      { type: 'auth', name: 'unreadable' },
    ],
  });
  expect(describeSnapshotRequirements(requires)).toContain(
    'A restored server needs the secret plugin eth v1.0.0 in its plugin_directory, as eth-plugin.',
  );
});

it('tells an empty list from one that is denied or not understood', async () => {
  expect(await fetchFrom({ 'sys/audit': {} })).toStrictEqual({ 'audit-devices': [] });
  expect(await fetchFrom({ 'sys/audit': null, 'sys/plugins/catalog': { auth: ['approle'] } })).toStrictEqual({});
});

it('gives a record no path that it would refuse as a secret', () => {
  const devices = [{ path: 'file/', type: 'file', target: `/logs/${'a1'.repeat(32)}/audit.log` }];
  const notices = listRequirementNotices({ 'audit-devices': devices, 'plugins': [] });
  expect(notices.map(({ message }) => mayContainSecret(message))).toEqual([false]);
});
