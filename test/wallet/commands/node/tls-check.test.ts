import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { renderYaml } from '../../../../src/core/documents/yaml.ts';
import { writeNodeTlsFiles } from '../../../../src/wallet/tls/node-certificate.ts';
import { createNodeRootCertificate, loadNodeTrustRoots } from '../../../../src/wallet/tls/root-certificate.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { quorateHere } from '../../../support/quorate.ts';
import { makeWorld } from '../../shares/simulated-wallet.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const containing = (text: string): unknown => expect.stringContaining(text);
const validRoot = (node: string) => ({
  node,
  names: [`${node}.treasury.quorate.internal`],
  expires: expect.stringMatching(/^\d{4}-.*Z$/) as string,
});

async function setUp(hostNames: readonly string[] = []) {
  const cwd = await temporaryFolder();
  const { wallet, all, north } = makeWorld(['north', 'south']);
  const roots = new Map<string, string>();
  for (const { name, keys } of all.map(({ over }) => over()))
    roots.set(name, await createNodeRootCertificate('treasury', name, keys.signer, hostNames));
  const writeFiles = async () => {
    const trustRoots = await loadNodeTrustRoots(wallet, roots, 'north');
    return writeNodeTlsFiles(join(cwd, 'tls'), 'treasury', trustRoots, north.over().keys.signer);
  };
  const check = async (...args: readonly string[]) => {
    const clusters: Record<string, object> = {};
    const nodes: Record<string, object> = {};
    for (const [name, key] of wallet.nodes) {
      clusters[name] = { peers: [{ name, address: `https://${name}.invalid:8200` }] };
      nodes[name] = { 'cluster': name, 'signing-key': key, ...(roots.has(name) && { 'tls-root': roots.get(name) }) };
    }
    const config = { clusters, wallets: { treasury: { threshold: 2, nodes } } };
    await writeFile(join(cwd, 'quorate.yaml'), renderYaml(config));
    const command = ['node', 'tls', 'treasury', '--check', '--format', 'json', ...args];
    const { status, stdout } = await quorateHere(command, { cwd });
    const { findings } = JSON.parse(stdout) as { findings: readonly { expires?: string }[] };
    return { status, findings };
  };
  return { roots, writeFiles, check };
}

describe('the JSON of node tls --check', () => {
  it('lists valid roots and files', async () => {
    const { writeFiles, check } = await setUp();
    await writeFiles();
    expect(await check('--node', 'north', '--output', 'tls')).toEqual({
      status: 0,
      findings: [validRoot('north'), validRoot('south'), { ...validRoot('north'), names: ['the files in tls'] }],
    });
  });

  it('lists each problem with the files', async () => {
    const { check } = await setUp();
    const problems = ['peers.pem', 'node.pem'].map((file) => ({ node: 'north', fault: containing(file) }));
    expect(await check('--node', 'north', '--output', 'tls')).toEqual({
      status: 5,
      findings: [validRoot('north'), validRoot('south'), ...problems],
    });
  });

  it("reports a missing root, and another node's root", async () => {
    const { roots, check } = await setUp();
    roots.set('south', roots.get('north') ?? '').delete('north');
    expect(await check()).toEqual({
      status: 5,
      findings: [
        { node: 'north', fault: containing('tls-root') },
        { node: 'south', fault: containing('signing key') },
      ],
    });
  });

  it('reports overlapping host names for all nodes', async () => {
    const { check } = await setUp(['mpc.example']);
    const { status, findings } = await check();
    expect([status, findings.at(-1)]).toEqual([5, { node: 'all', fault: containing('mpc.example') }]);
  });

  it('keeps the names and the expiry of a root that expires soon', async () => {
    const { check } = await setUp();
    const expires = (await check()).findings[0]?.expires ?? '';
    vi.setSystemTime(Date.parse(expires) - DAY_MS);
    onTestFinished(() => void vi.useRealTimers());
    const { status, findings } = await check();
    expect([status, findings[0]]).toEqual([5, { ...validRoot('north'), fault: containing(expires) }]);
  });
});
