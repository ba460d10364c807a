import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CustodianShareReader } from '../../../src/custodian/commands/joining/read-share.ts';
import { saveCustodianShare } from '../../../src/custodian/store/share-store.ts';
import { assertShareNotAlreadyHeld } from '../../../src/custodian/joining/reject-reused-share.ts';
import { parseShare } from '../../../src/ceremony-protocol/shares/share.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { Secret } from '../../../src/core/secret.ts';
import { rosterOf } from '../../support/desk.ts';
import { codeOf } from '../../support/errors.ts';

/** The administrator of staging knows the roster and the encrypted shares of prod, and wants a share of prod. */

const HEX = `${'a1'.repeat(32)}01`;
const prod = rosterOf([HEX, `${'a1'.repeat(32)}02`], { cluster: 'prod', threshold: 2 });
const share = parseShare(Secret.fromText(HEX));
let home: string;

beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'quorate-foreign-'));
  const { holder, x, fingerprint } = prod.shares[0]!;
  const stored = { cluster: 'prod', generation: 1, holder, ceremony: 'init-of-prod', x, fingerprint };
  await saveCustodianShare(home, stored, Buffer.from('a message'));
});
afterAll(() => rm(home, { recursive: true }));

describe('a stored share', () => {
  const read = (cluster: string): ReturnType<CustodianShareReader['read']> => {
    const secret = (): Promise<never> => Promise.reject(new QuorateError('terminal-needed', 'asked'));
    const context = { prompts: { interactive: false, quiet: () => undefined, secret } };
    const keys = { decrypt: () => Promise.resolve(Secret.fromText(HEX)) };
    const shares = new CustodianShareReader(context as never, { home, name: 'Alice Example', keys } as never);
    return shares.read({
      roster: { ...prod, cluster },
      otherRosters: [],
      clusterNames: [cluster],
      origin: 'current',
    });
  };

  it('is taken for its own cluster', async () => {
    expect((await read('prod')).x).toBe('01');
  });

  it('is not taken for another cluster whose invitation lists it', async () => {
    expect(await codeOf(read('staging'))).toBe('terminal-needed');
  });
});

describe('a new share', () => {
  const staging = { cluster: 'staging', ceremony: 'init-of-prod' };

  it('is refused if the store has it for another cluster', async () => {
    expect(await codeOf(assertShareNotAlreadyHeld(home, share, staging, []))).toBe('invitation-invalid');
  });

  it("is refused if another cluster's roster has it", async () => {
    expect(await codeOf(assertShareNotAlreadyHeld(join(home, 'empty'), share, staging, [prod]))).toBe(
      'invitation-invalid',
    );
  });

  it('can be proved again in the ceremony that issued it', async () => {
    await expect(assertShareNotAlreadyHeld(home, share, { ...staging, cluster: 'prod' }, [])).resolves.toBeUndefined();
  });
});
