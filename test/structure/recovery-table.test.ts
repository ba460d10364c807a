import { expect, it } from 'vitest';
import { readTracked } from './source-tree.ts';

const PAGE = 'test/scenarios/recovery-page.real.test.ts';
const WAYS_BACK = 'test/scenarios/ways-back.real.test.ts';
const EMERGENCIES = 'test/ceremony/commands/emergencies.real.test.ts';

/** The test that follows each link of the table, and its last check where that is not `expectServing`. */
const TESTS: Readonly<Record<string, readonly [file: string, title: string, proof?: string]>> = {
  'unseal.md': [PAGE, 'is unsealed when all servers are sealed'],
  '#a-server-lost-its-disk': [WAYS_BACK, 'a server that lost its disk joins again with the commands of the manual'],
  '#raft-has-lost-its-quorum': [WAYS_BACK, 'the only disk that is left of three leads again with the peers.json'],
  'snapshots.md#onto-empty-servers': [
    'test/ceremony/commands/snapshot/restore.real.test.ts',
    'restores a snapshot of another tool from before a rotation',
  ],
  'snapshots.md#in-place': [
    'test/ceremony/commands/snapshot/in-place.real.test.ts',
    'restores with the rules of the manual',
  ],
  'restart.md#when-a-peer-does-not-come-back': [
    'test/ceremony/commands/upgrade.real.test.ts',
    'upgrades from the previous release under a steady writer',
    'writes.lost',
  ],
  '#an-interrupted-ceremony': [PAGE, 'finishes a ceremony after quorate crashed'],
  '#a-check-fails-and-there-is-no-time': [PAGE, 'goes on after a failed check that is accepted'],
  '#another-operation-is-under-way': [PAGE, 'cancels an abandoned operation at a terminal'],
  '#the-shares-given-do-not-open-the-peers': [
    'test/ceremony/commands/unseal-terminal.real.test.ts',
    'without a roster, tells a wrong set and starts again',
  ],
  '#all-servers-went-down-during-a-rotation': [PAGE, 'is completed by resuming it'],
  '#restore-a-sealed-cluster-after-a-failed-rotation': [PAGE, 'is undone by quorate recover where no shares open'],
  '#an-auto-unseal-server-stays-sealed': [EMERGENCIES, 'is unsealed by recovery shares only while its key service'],
  '#the-certificate-of-a-sealed-server-has-expired': [EMERGENCIES, 'unseals a server with an expired certificate'],
  '#a-peer-was-removed-from-the-cluster': [EMERGENCIES, 'reports a peer that was removed, which then joins again'],
  '#a-snapshot-from-before-a-rotation-was-restored': [PAGE, 'unseals a snapshot from before a rotation'],
  '#a-custodian-has-left': [PAGE, 'rotates the shares without a custodian who has left'],
  '#no-root-token-is-left': [
    'test/ceremony/kinds/root-token-unauthenticated.real.test.ts',
    'creates a login without any token',
  ],
  'recovery-kit.md#recover': ['test/recovery-kit/runbook.real.test.ts', 'restores the whole cluster without quorate'],
  'root-tokens.md#replace-the-ceremony-login': [
    'test/recovery-kit/runbook.real.test.ts',
    'replaces a lost ceremony login with a quorum alone',
    'await expectReplaced(',
  ],
  '#the-roster-is-lost-or-wrong': [PAGE, 'is unsealed although its roster is wrong'],
  '#the-reply-of-init-was-lost': [PAGE, 'starts again on empty storage after its reply was lost'],
  '#a-custodian-cannot-read-their-share-during-init': [PAGE, 'starts again with another key after a custodian'],
  'kms-plugin.md#when-an-hsm-is-gone': ['test/hsm/kms/replaced-token.real.test.ts', 'does without another one then'],
  'wallet-backup.md#after-a-loss': [
    'test/wallet/disasters/disasters.real.test.ts',
    'signs again after the disaster',
    '{ signs: true }',
  ],
  'database.md#rotate-the-connections-own-password': [
    'test/database/commands/rotate-root.real.test.ts',
    'repairs what was cut at COMMIT',
    'expect(await serves()).toBe(true)',
  ],
};

it('every row of the table in docs/recovery.md has a test', () => {
  const [introduction = ''] = readTracked('docs/recovery.md').split('\n## ');
  const rows = introduction.split('\n').filter((line) => line.startsWith('|'));
  const links = rows.slice(2).map((row) => [...row.matchAll(/\]\(([^)]+)\)/g)].map(([, link = '']) => link));
  expect(links).not.toContainEqual([]);
  expect(new Set(links.flat())).toEqual(new Set(Object.keys(TESTS)));
});

it.each(Object.entries(TESTS))('the test of %s ends at a system that serves', (_link, [file, title, proof]) => {
  const test = readTracked(file)
    .split(/^ *it\(['`]/m)
    .find((text) => text.startsWith(title));
  expect(test, `${file}: ${title}`).toContain(proof ?? 'await expectServing(');
});
