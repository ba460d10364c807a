import { afterEach, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import type { SubprocessRunner } from '../../../src/core/programs/run.ts';
import type { CredentialProviderContext } from '../../../src/credentials/credential-provider-context.ts';
import { IdempotencyKey } from '../../../src/credentials/idempotency.ts';
import type { PrivateSshAgent } from '../../../src/credentials/providers/ssh-agent.ts';
import { createSshCertificateProvider } from '../../../src/credentials/providers/ssh.ts';

afterEach(() => {
  vi.restoreAllMocks();
});

it.each([
  ['is destroyed', () => Promise.resolve(true), 'proved', []],
  ['was overwritten by another job', () => Promise.resolve(false), 'proved', []],
  [
    'cannot be destroyed',
    () => Promise.reject(new QuorateError('denied', 'permission denied')),
    'failed',
    [expect.stringContaining('private key for ssh/admin')],
  ],
])('reports a stored SSH key that %s', async (_, clear, state, left) => {
  const key = new IdempotencyKey(() =>
    Promise.resolve({
      read: () => Promise.resolve({ version: 0, entry: undefined }),
      replace: (_version, entry) => (entry.state === 'ended' ? clear() : Promise.resolve(true)),
      seal: () => Promise.resolve('box'),
      unseal: () => Promise.resolve({}),
    }),
  );
  vi.spyOn(IdempotencyKey, 'forRole').mockReturnValue(key);
  const session = { request: () => Promise.resolve({ status: 200, body: { data: { signed_key: 'c' } }, errors: [] }) };
  const stdout = Buffer.from('Valid: from 2020-01-01T00:00:00 to 2999-01-01T00:00:00');
  const provide = createSshCertificateProvider(
    [{ mount: 'ssh', role: 'admin', settings: new Map() }],
    {
      run: (() => Promise.resolve({ stdout })) as unknown as SubprocessRunner,
      agent: () =>
        Promise.resolve({ socket: 'agent', stop: () => Promise.resolve(true) } as unknown as PrivateSshAgent),
    },
    { login: { session }, idempotencyKey: 'job' } as unknown as CredentialProviderContext,
  );
  const credential = await provide({ signal: new AbortController().signal });
  expect(await credential.revoke({ isLast: true })).toMatchObject({ state, facts: { agent: 'gone' }, left });
});
