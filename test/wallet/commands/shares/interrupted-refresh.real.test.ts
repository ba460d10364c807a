import { beforeAll, describe, expect, it } from 'vitest';
import { REFRESH_ABANDONED_STATEMENT_FORMAT } from '../../../../src/wallet/shares/share-version-state.ts';
import { createKvShareStore } from '../../../../src/wallet/shares/kv-store.ts';
import { runNextRefreshStep } from '../../../../src/wallet/shares/refresh-steps.ts';
import { syncShareStatusStatements } from '../../../../src/wallet/shares/sync-share-status-statements.ts';
import {
  signNodeStatement,
  serialiseNodeStatement,
} from '../../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { strikable, STRIKES, type StruckWallet } from '../../shares/refresh-fault-injection.ts';
import { makeWorld } from '../../shares/simulated-wallet.ts';
import { chanceOf } from '../../../faults/random.ts';
import { type Running, startQuorate } from '../../../support/quorate.ts';
import {
  asNode,
  handedOver,
  moveTo,
  type NodeName,
  NODES,
  sharedWallet,
  shareOf,
  statementsIn,
} from '../../../support/wallet.ts';
import { abandonRefreshOrLostShare } from '../../../../src/wallet/shares/abandon-refresh.ts';
import { confirmNewSharesWork } from '../../../../src/wallet/shares/confirm-new-and-retire-old-shares.ts';
import { MAX_STORED_SHARE_VERSIONS, stageShare } from '../../../../src/wallet/shares/stage-new-share.ts';

const shared = sharedWallet();
let struckWallet: StruckWallet;

const start = (args: readonly string[]): Running => startQuorate(args, { cwd: shared().folder, launcher: true });
/** Until the move is settled, or the node has done its part. */
const refresh = (name?: NodeName): Running => {
  const node = name === undefined ? [] : asNode(shared().folder, name);
  return start(['shares', 'refresh', 'treasury', ...node, '--wait', '120']);
};

beforeAll(async () => {
  const { run, giveSecretId } = shared();
  await run(['shares', 'setup', 'treasury', '--yes']);
  for (const node of NODES) await giveSecretId(node);
  await moveTo(shared(), 1);
  struckWallet = await strikable(shared());
});

describe('a move of two nodes on two clusters', () => {
  // The whole of it, every strike at every request, is `npm run faults:shares`.
  it('comes to its end although requests, replies and commands are lost at every step, and nodes can start all the time', async () => {
    let count = 0;
    const struck = await struckWallet.move(2, (command, number) =>
      chanceOf(command, number).fraction() < 0.15 ? STRIKES[(count += 1) % STRIKES.length] : undefined,
    );
    expect(new Set(struck.map(({ strike }) => strike))).toEqual(new Set(STRIKES));
    const steps = new Set(struck.map(({ command }) => command.split(' ')[0]));
    expect(steps).toEqual(new Set(['put', 'carry', 'refresh', 'boot', 'confirm', 'retire']));
  });

  it('is one move, though two operators and all nodes drive it at once', async () => {
    for (const name of NODES) expect((await shared().json(await struckWallet.putArguments(name, 3))).status).toBe(0);
    const all = [refresh(), refresh(), ...NODES.map((name) => refresh(name))];
    for (const { status, stderr } of await Promise.all(all.map(({ ended }) => ended))) expect(status, stderr).toBe(0);
    expect((await shared().json(['shares', 'refresh', 'treasury'])).value).toMatchObject({
      committed: 3,
      settled: true,
    });
    for (const name of NODES) {
      const { body } = await shared().asRoot(name, 'GET', 'mpc/data/treasury/statements');
      const commits = statementsIn(body).filter(({ kind, text }) => kind === 'commit' && text.includes('"epoch":3,'));
      expect(new Set(commits.map(({ text }) => text)).size).toBe(1);
      const boot = ['node', 'boot', 'treasury', ...asNode(shared().folder, name), '--wait', '0'];
      const { stdout, stderr } = await start([...boot, '--exec', '--', '/bin/sh', '-c', 'cat <&3']).ended;
      expect(handedOver(stdout), stderr).toEqual([`3: ${shareOf(name, 3)}`]);
    }
  });
});

describe('the stores of a wallet', () => {
  it('hold as much after ten moves as after three, and refuse what they could not give back', async () => {
    const world = makeWorld(NODES);
    const wallet = { ...world.wallet, name: 'old-age' };
    const nodes = NODES.map((name) => ({
      ...world[name].over(),
      store: createKvShareStore(shared().root[name], 'mpc', wallet),
    }));
    const [north] = nodes;
    if (north === undefined) throw new Error('there are two');
    const reached = nodes.map(({ name, store }) => ({ node: name, store }));
    const put = (node: (typeof nodes)[number], epoch: number): Promise<unknown> => {
      const what = { epoch, scheme: 'opaque', index: nodes.indexOf(node) + 1, commitment: [] };
      return stageShare(wallet, node, { ...what, share: new Uint8Array([epoch]) });
    };
    const decision = { type: 'decision', by: 'Ann', reason: 'a test', time: new Date().toISOString() } as const;
    const sizes: number[] = [];
    for (let epoch = 1; epoch <= 10; epoch += 1) {
      for (const node of nodes) await put(node, epoch);
      for (const did of ['signed', 'acknowledged', epoch === 1 ? 'nothing' : 'retired']) {
        expect((await syncShareStatusStatements(wallet, reached)).storeErrors).toEqual(new Map());
        for (const node of nodes) {
          expect((await runNextRefreshStep(wallet, node)).did).toBe(did);
          if (did === 'acknowledged' && epoch > 1) await confirmNewSharesWork(wallet, node, decision);
        }
      }
      sizes.push((await north.store.statements()).length);
    }
    expect(sizes.slice(2)).toEqual(sizes.slice(2).map(() => sizes[2]));

    const tooMany = 10 + MAX_STORED_SHARE_VERSIONS;
    for (let epoch = 11; epoch < tooMany; epoch += 1) await put(north, epoch);
    await expect(put(north, tooMany)).rejects.toMatchObject({ code: 'epoch-conflict' });
    expect(await north.store.envelopes()).toHaveLength(MAX_STORED_SHARE_VERSIONS);
    await abandonRefreshOrLostShare(wallet, north, 11);
    await put(north, tooMany);

    // As many as twenty nodes leave, more than a request may have texts.
    const abandoned = Array.from({ length: 200 }, async (_, at) => {
      const text = serialiseNodeStatement(REFRESH_ABANDONED_STATEMENT_FORMAT, { wallet: wallet.name, epoch: 100 + at });
      const signed = await signNodeStatement(
        REFRESH_ABANDONED_STATEMENT_FORMAT.format,
        text,
        north.name,
        north.keys.signer,
      );
      return { kind: 'abandoned' as const, ...signed };
    });
    await north.store.publish(await Promise.all(abandoned));
    expect((await north.store.statements()).length).toBeGreaterThan(200);
  });
});
