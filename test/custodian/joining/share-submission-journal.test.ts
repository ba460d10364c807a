import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  type ShareSubmissionJournal,
  createShareSubmissionJournal,
  buildCustodianReceiptFileName,
} from '../../../src/custodian/joining/share-submission-journal.ts';
import type { CeremonyInvitation } from '../../../src/ceremony-protocol/messages/invitation.ts';
import { aReceipt, anInvitation } from '../../ceremony/remote/samples.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'quorate-journal-'));
});
afterAll(() => rm(home, { recursive: true }));

const journalFor = (invitation: CeremonyInvitation): ShareSubmissionJournal =>
  createShareSubmissionJournal(join(home, buildCustodianReceiptFileName(invitation, 'Alice Example')), invitation);

const first = anInvitation();

describe('what a custodian’s machine remembers', () => {
  it('is of the share that is asked for, whichever invitation asks for it', async () => {
    await journalFor(first).sending();
    const again = anInvitation({ step: { number: '5', id: 'settle', title: 'what took effect' } });
    expect(await journalFor(again).read()).toEqual({ kind: 'sending' });
    const body = aReceipt(first);
    await journalFor(first).answered(body);
    expect(await journalFor(again).read()).toEqual({ kind: 'answered', body });
    const signature = new TextEncoder().encode('-----BEGIN SSH SIGNATURE-----\nU1NI\n-----END SSH SIGNATURE-----\n');
    const line = await journalFor(first).done(body, signature);
    expect(await journalFor(again).read()).toEqual({ kind: 'done', line, body });
  });

  it.each([
    ['another operation', { task: { ...first.task, nonce: '4c9e0000-0000-4000-8000-000000000000' } }],
    ['a set that is given again', { round: 1 }],
    ['another ceremony', { ceremony: '2027-02-12-rotate-root-key-2ab1' }],
  ] as const)('is nothing for %s', async (_, changes) => {
    const other = anInvitation(changes);
    expect(await journalFor(other).read()).toEqual({ kind: 'nothing' });
    expect(basename(journalFor(other).file)).not.toBe(basename(journalFor(first).file));
  });
});
