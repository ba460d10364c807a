// Servers: none
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import { type ChildProcessGroup, startChildProcessGroup } from '../../src/core/programs/child-process-group.ts';
import {
  type CredentialHeldByProgram,
  NO_EXPIRY,
  NOTHING_TO_REVOKE,
  type RevocationResult,
} from '../../src/credentials/credential.ts';
import { type CredentialRunRequest, runWithCredentials } from '../../src/credentials/run-with-credentials.ts';
import { codeOf } from '../support/errors.ts';

const run = (...command: readonly string[]): Promise<ChildProcessGroup> =>
  startChildProcessGroup({ command, env: { PATH: process.env['PATH'] ?? '' }, cwd: '/' });

/** A request whose signals come from the test, with one credential that counts its revocations. */
function createRun(
  start: (send: (signal: NodeJS.Signals) => void) => Promise<ChildProcessGroup>,
  revocation: RevocationResult = NOTHING_TO_REVOKE,
) {
  let handler: ((signal: NodeJS.Signals) => void) | undefined;
  const send = (signal: NodeJS.Signals): void => handler?.(signal);
  const counts = { revoked: 0 };
  const credential: CredentialHeldByProgram = {
    kind: 'kv',
    name: 'secret/app',
    delivery: 'variables',
    variables: new Map(),
    secrets: [],
    lifetime: NO_EXPIRY,
    revoke() {
      counts.revoked += 1;
      return Promise.resolve(revocation);
    },
  };
  const request: CredentialRunRequest = {
    providers: [() => Promise.resolve(credential)],
    policy: { onExpiry: 'term', checkIntervalMs: 30_000 },
    prepare: () => Promise.resolve(() => start(send)),
    mask: () => Promise.resolve(),
    takeSignals(taking) {
      handler = taking;
      return () => (handler = undefined);
    },
    cancelling: new AbortController(),
    warn: () => undefined,
    say: () => undefined,
  };
  return { request, counts, send };
}

describe('a signal before the program runs', () => {
  it.each(['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGQUIT'] as const)(
    'is passed on if it is too late to prevent the start: %s',
    async (signal) => {
      const { request, counts } = createRun((send) => {
        send(signal);
        return run('sleep', '300');
      });
      expect([(await runWithCredentials(request)).program, counts.revoked]).toEqual([{ status: null, signal }, 1]);
    },
  );

  it('is dropped if it does not ask to stop', async () => {
    const { request } = createRun((send) => {
      send('SIGUSR1');
      return run('true');
    });
    expect((await runWithCredentials(request)).program.status).toBe(0);
  });

  it('prevents the start, and revokes the credential that was issued', async () => {
    const { request, counts, send } = createRun(() => Promise.reject(new QuorateError('bug', 'started')));
    const mask = (): Promise<void> => {
      send('SIGTERM');
      return Promise.resolve();
    };
    expect([await codeOf(runWithCredentials({ ...request, mask })), counts.revoked]).toEqual(['cancelled', 1]);
  });
});

describe('a provider that fails', () => {
  const failing = (): Promise<never> => Promise.reject(new QuorateError('denied', 'denied'));

  it.each([
    ['proved', 'denied'],
    ['failed', 'lease-unrevoked'],
  ] as const)('has the other credentials revoked; a revocation that is %s gives %s', async (state, code) => {
    const { request, counts } = createRun(() => run('true'), { state, facts: {}, left: [] });
    const providers = [failing, ...request.providers];
    expect([await codeOf(runWithCredentials({ ...request, providers })), counts.revoked]).toEqual([code, 1]);
  });
});
