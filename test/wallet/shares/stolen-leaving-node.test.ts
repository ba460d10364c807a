import { describe, expect, it } from 'vitest';
import { planResharing } from '../../../src/wallet/reshare/plan.ts';
import type { ShareHeader } from '../../../src/wallet/shares/envelope.ts';
import { publishShareStatusStatement } from '../../../src/wallet/shares/node-state.ts';
import {
  computeWalletState,
  NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  SHARE_STAGED_STATEMENT_FORMAT,
} from '../../../src/wallet/shares/share-version-state.ts';
import { serialiseNodeStatement } from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { findCommittedShareHeader } from '../../../src/wallet/shares/stored-share.ts';
import { makeWorld } from './simulated-wallet.ts';

const NODES = ['east', 'north', 'south'] as const;

describe("the thief of a leaving node's signing key", () => {
  it('cannot delay the resharing by signing later epochs', async () => {
    const { wallet, east, move } = makeWorld(NODES);
    await move(1);
    const staged = NODES.map((node) => ({ node, envelope: '0'.repeat(64) }));
    const record = serialiseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch: 7,
      previous: 1,
      staged,
    });
    await publishShareStatusStatement(east.over(), 'commit', record);
    const plan = (lost: readonly string[]) =>
      planResharing(
        wallet,
        { statements: east.disk.statements, storeErrors: new Map() },
        { nodes: ['north', 'south'], threshold: 2, lost },
      );
    expect(() => plan([])).toThrow('epoch 7 is in progress');
    expect(plan(['east']).target.firstEpoch).toBe(2);
  });

  it.each<Partial<ShareHeader>>([{ commitment: ['bb'] }, { index: 2 }])(
    'cannot block a restore by claiming %j for its committed share',
    async (change) => {
      const { wallet, east, move } = makeWorld(NODES);
      await move(1);
      const before = computeWalletState(wallet, east.disk.statements).epochs.get(1)!;
      const { header, envelope } = before.staged.get('east')!;
      const forged = serialiseNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, {
        header: { ...header, ...change },
        envelope,
      });
      await publishShareStatusStatement(east.over(), 'staged', forged);
      const after = computeWalletState(wallet, east.disk.statements.toReversed()).epochs.get(1)!;
      expect(after.staged.get('east')?.header).toEqual(header);
      expect(findCommittedShareHeader(wallet, after, 'north')).toEqual(before.staged.get('north')?.header);
    },
  );
});
