import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { renderYaml } from '../../../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { listen, SEAL_STATUS } from '../../../support/listener.ts';
import { quorateHere } from '../../../support/quorate.ts';
import { unwrap } from '../../../support/wallet-fixture.ts';
import { makeWorld } from '../../shares/simulated-wallet.ts';

/** The HTTP status with which a server fails to return each KV entry. Other entries do not exist. */
type Failures = Partial<Record<'statements' | 'envelopes', number>>;

/** Starts a mock server per node. @returns a function that runs `quorate shares` as an operator. */
async function setUp(failures: Record<'north' | 'south', Failures>) {
  const cwd = await temporaryFolder();
  const clusters: Record<string, object> = {};
  const nodes: Record<string, object> = {};
  for (const [name, key] of makeWorld(['north', 'south']).wallet.nodes) {
    const server = await listen(({ url }, reply) => {
      const entries = Object.entries(failures[name as keyof typeof failures]);
      const status = entries.find(([entry]) => url.endsWith(`/${entry}`))?.[1];
      if (status !== undefined) reply(status, { errors: [status === 403 ? 'permission denied' : 'internal error'] });
      else if (url.includes('seal-status')) reply(200, SEAL_STATUS);
      else if (url.includes('sys/leader')) reply(200, { ha_enabled: false, is_self: true, leader_address: '' });
      else reply(404, { errors: [] });
    });
    onTestFinished(() => server.close());
    clusters[name] = { auth: { method: 'token-file', file: 'token' }, peers: [{ name, address: server.address }] };
    nodes[name] = { 'cluster': name, 'signing-key': key };
  }
  await writeFile(join(cwd, 'token'), 'test-token', { mode: 0o600 });
  await writeFile(join(cwd, 'quorate.yaml'), renderYaml({ clusters, wallets: { treasury: { threshold: 2, nodes } } }));
  return async (...args: readonly string[]) => {
    const ended = await quorateHere(['shares', ...args], { cwd });
    return { ...ended, stdout: unwrap(ended.stdout) };
  };
}

describe('shares verify with readable statements', () => {
  it('fails if reading the encrypted shares fails', async () => {
    const run = await setUp({ north: {}, south: { envelopes: 500 } });
    const { status, stdout, stderr } = await run('verify', 'treasury');
    expect(status, stdout + stderr).toBe(2);
    expect(stdout).toContain('DOWN south cannot read its encrypted shares');
  });

  it('succeeds if the token is denied the encrypted shares', async () => {
    const run = await setUp({ north: {}, south: { envelopes: 403 } });
    const { status, stdout, stderr } = await run('verify', 'treasury');
    expect(status, stdout + stderr).toBe(0);
    expect(stdout).toContain('open south its encrypted shares were not checked');
  });

  it('reports an unreadable KV store only once', async () => {
    const run = await setUp({ north: {}, south: { statements: 500, envelopes: 500 } });
    expect((await run('verify', 'treasury')).stdout.match(/DOWN/g)).toHaveLength(1);
  });
});

describe.each(['status treasury', 'list', 'verify treasury'])('shares %s without a commit record', (command) => {
  const down = { statements: 500, envelopes: 500 };

  it.each([
    ['every KV store', down],
    ['one KV store', {}],
  ])('reports an unknown epoch if %s is unreadable', async (_which, north) => {
    const run = await setUp({ north, south: down });
    const { status, stdout } = await run(...command.split(' '));
    expect(status).toBe(2);
    expect(stdout).toContain('the committed epoch is unknown');
    expect(stdout).not.toContain('no epoch is committed');
  });

  it('reports that no epoch is committed if every KV store was read', async () => {
    const run = await setUp({ north: {}, south: {} });
    expect((await run(...command.split(' '))).stdout).toContain('no epoch is committed');
  });
});
