import { chmod, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  type CeremonyInvitation,
  deriveVerificationWords,
  parseCeremonyInvitation,
  renderCeremonyInvitation,
} from '../../../src/ceremony-protocol/messages/invitation.ts';
import { CeremonyInvitationInbox } from '../../../src/custodian/joining/invitation-inbox.ts';
import {
  parseUnwrappedCustodianToken,
  renderUnwrappedCustodianToken,
} from '../../../src/ceremony-protocol/tickets/unwrap-custodian-token.ts';
import {
  createCeremonySessionSigningKey,
  type CeremonySessionSigningKey,
} from '../../../src/ceremony-protocol/messages/session-signing-key.ts';
import { writeExchangeFolderFile } from '../../../src/ceremony-protocol/messages/shared-message-folder.ts';
import {
  renderCeremonyStatusMessage,
  type CeremonyStatusMessage,
} from '../../../src/ceremony-protocol/messages/ceremony-status-message.ts';
import {
  buildRequestToJoinShareQueue,
  ShareSubmissionQueue,
} from '../../../src/ceremony-protocol/messages/share-submission-queue.ts';
import { Secret } from '../../../src/core/secret.ts';
import { anInvitation } from './samples.ts';

const invalid = expect.objectContaining({ code: 'invitation-invalid' }) as Error;
const signed = (key: CeremonySessionSigningKey, changes: Partial<CeremonyInvitation> = {}) =>
  key.sign('invitation', anInvitation(changes));

function statusOf(
  key: CeremonySessionSigningKey,
  { ceremony, session }: CeremonyInvitation,
  state: CeremonyStatusMessage['state'],
): CeremonyStatusMessage {
  const progress = { state, received: [], turns: [], refused: [] };
  return key.sign('status', { status: 1 as const, ceremony, invitation: session?.sequence ?? 0, ...progress });
}

describe('the words of a session', () => {
  const key = createCeremonySessionSigningKey();
  const words = deriveVerificationWords(signed(key));

  it('are the same for every step', () => {
    expect(deriveVerificationWords(signed(key, { step: { number: '6', id: 'verify', title: 'verify' } }))).toEqual(
      words,
    );
  });

  it.each([
    ['key', () => signed(createCeremonySessionSigningKey())],
    ['script', () => signed(key, { script: 'ceremony: drill\n' })],
    ['ceremony', () => signed(key, { ceremony: 'another' })],
    ['administrator', () => signed(key, { administrator: 'Mallory' })],
    ['rehearsal mark', () => signed(key, { rehearsal: true })],
  ])('differ with another %s', (_, other) => {
    expect(deriveVerificationWords(other())).not.toEqual(words);
  });

  it('differ when the signature is stripped', () => {
    const { session: _, ...stripped } = signed(key);
    expect(deriveVerificationWords(stripped)).not.toEqual(words);
  });

  it.each<Partial<CeremonyInvitation>>([
    { task: { give: 'root-token', nonce: 'another-nonce' } },
    { peers: [] },
    { round: 1 },
    { tickets: [{ holder: 'Alice Example', ciphertext: 'x' }] },
  ])('cannot be kept by an invitation that was changed: %j', (change) => {
    expect(() => parseCeremonyInvitation(renderCeremonyInvitation({ ...signed(key), ...change }))).toThrow(invalid);
  });
});

describe('the inbox', () => {
  const prepare = () => {
    const [key, inbox] = [
      createCeremonySessionSigningKey(new Date('2027-01-12T10:00:00Z')),
      new CeremonyInvitationInbox(),
    ];
    const first = signed(key);
    inbox.addInvitation(first);
    return { key, inbox, first };
  };

  it('ignores a replayed invitation', () => {
    const { key, inbox, first } = prepare();
    const second = signed(key, { round: 1 });
    for (const one of [second, first]) inbox.add(renderCeremonyInvitation(one));
    expect([inbox.latest(first), inbox.isOpen(first), inbox.isOpen(second)]).toEqual([second, false, true]);
  });

  it('ignores a replayed status', () => {
    const { key, inbox, first } = prepare();
    const [open, closed] = [statusOf(key, first, 'collecting'), statusOf(key, first, 'working')];
    for (const one of [closed, open]) inbox.add(renderCeremonyStatusMessage(one));
    expect(inbox.isOpen(first)).toBe(false);
  });

  it('ignores a status that was changed, or signed with another key', () => {
    const { key, inbox, first } = prepare();
    inbox.add(renderCeremonyStatusMessage({ ...statusOf(key, first, 'collecting'), state: 'complete' }));
    inbox.add(renderCeremonyStatusMessage(statusOf(createCeremonySessionSigningKey(), first, 'complete')));
    expect(inbox.status(first)).toBeUndefined();
  });

  it('keeps the invitations of another key out of the confirmed session', () => {
    const { inbox, first } = prepare();
    const other = createCeremonySessionSigningKey(new Date('2027-01-12T11:00:00Z'));
    signed(other);
    const later = signed(other);
    inbox.add(renderCeremonyInvitation(later));
    expect([inbox.latest(first), inbox.successor(first), inbox.successor(later)]).toEqual([first, later, undefined]);
  });

  it('finds no running ceremony in a folder whose last one is complete', () => {
    const { key, inbox, first } = prepare();
    expect(inbox.running(() => 'prod')).toEqual([first]);
    inbox.add(renderCeremonyStatusMessage(statusOf(key, first, 'complete')));
    expect(inbox.running(() => 'prod')).toEqual([]);
  });

  it("finds each cluster's latest ceremony in a shared folder, unless it has expired or is for an unknown cluster", () => {
    const { inbox } = prepare();
    const started = (hour: number) => createCeremonySessionSigningKey(new Date(`2027-01-12T${hour}:00:00Z`));
    const later = signed(started(11), { ceremony: 'prod' });
    const staging = signed(started(12), { ceremony: 'staging' });
    const expired = signed(started(13), { ceremony: 'lab', expires: '2020-01-01T00:00:00.000Z' });
    for (const one of [later, staging, expired, signed(started(14), { ceremony: 'unknown' })]) inbox.addInvitation(one);
    const clusterOf = ({ ceremony }: CeremonyInvitation) =>
      ceremony === 'unknown' ? undefined : ceremony.replace(/^2027.*/, 'prod');
    expect(inbox.running(clusterOf)).toEqual([later, staging]);
  });
});

describe('turns', () => {
  const key = createCeremonySessionSigningKey();
  const invitation = signed(key);
  const requested = (...names: readonly string[]): ShareSubmissionQueue => {
    const turns = new ShareSubmissionQueue(invitation, ['Alice', 'Bo', 'Cleo']);
    for (const name of names) turns.request(`${buildRequestToJoinShareQueue(invitation, name)}\n`);
    return turns;
  };

  it('go to as many custodians as shares are missing', () => {
    const turns = requested('Cleo', 'Alice', 'Bo');
    expect([turns.grant([], 2, 0), turns.grant(['Cleo'], 1, 1000)]).toEqual([true, false]);
    expect(turns.granted).toEqual(['Cleo', 'Alice']);
  });

  it('pass on when a custodian sends no receipt', () => {
    const turns = requested('Alice', 'Bo', 'Cleo');
    turns.grant([], 2, 0);
    turns.grant(['Alice'], 1, 60_000);
    expect(turns.granted).toEqual(['Alice', 'Bo', 'Cleo']);
  });

  it('are not granted for another invitation, or to a stranger', () => {
    const turns = requested('Mallory');
    turns.request(buildRequestToJoinShareQueue(signed(key), 'Alice'));
    expect(turns.grant([], 2)).toBe(false);
  });
});

describe('a decrypted ticket', () => {
  const ticket = { ceremony: 'today', holder: 'Alice', token: 'the token' };
  const open = (text: string): string =>
    parseUnwrappedCustodianToken(Secret.fromText(text), 'today', 'Alice').exposeText();

  it('gives its token', () => {
    expect(open(renderUnwrappedCustodianToken(ticket))).toBe('the token');
  });

  it.each([
    ['a share', 'ab'.repeat(33)],
    ["another custodian's ticket", renderUnwrappedCustodianToken({ ...ticket, holder: 'Bo' })],
    ["another ceremony's ticket", renderUnwrappedCustodianToken({ ...ticket, ceremony: 'yesterday' })],
  ])('is refused if it is %s', (_, text) => {
    expect(() => open(text)).toThrow(invalid);
  });
});

it.each([
  [0o700, 0o600],
  [0o770, 0o640],
  [0o777, 0o644],
])('writes a shared file that the readers of the folder can read (%i)', async (folderMode, fileMode) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-shared-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await chmod(folder, folderMode);
  expect((await stat(await writeExchangeFolderFile(folder, 'one.invitation', 'line'))).mode & 0o777).toBe(fileMode);
});
