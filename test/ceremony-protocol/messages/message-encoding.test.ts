import { randomBytes } from 'node:crypto';
import { deflateRawSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import {
  deriveVerificationWords,
  parseCeremonyInvitation,
  renderCeremonyInvitation,
  matchesVerificationWords,
} from '../../../src/ceremony-protocol/messages/invitation.ts';
import {
  parseCustodianReceipt,
  serialiseCustodianReceiptBody,
  renderCustodianReceipt,
} from '../../../src/ceremony-protocol/messages/custodian-receipt.ts';
import {
  decodePasteableMessage,
  encodePasteableMessage,
} from '../../../src/ceremony-protocol/messages/single-line-message-encoding.ts';
import { codeOf } from '../../support/errors.ts';
import { aReceipt, anInvitation } from '../../ceremony/remote/samples.ts';

const signature = new TextEncoder().encode('-----BEGIN SSH SIGNATURE-----\nAAAA\n-----END SSH SIGNATURE-----\n');

it('refuses to write a message that its receiver would refuse for its size', () => {
  const largest = 'a'.repeat(1 << 20);
  expect(decodePasteableMessage('kind', encodePasteableMessage('kind', largest))).toBe(largest);
  for (const text of [`${largest}a`, randomBytes(200_000).toString('base64')])
    expect(() => encodePasteableMessage('kind', text)).toThrow('too large to send');
});

describe('an invitation', () => {
  it('is one line, read back as it was, also when a paste broke it', () => {
    const line = renderCeremonyInvitation(anInvitation());
    expect(line).toMatch(/^quorate-invitation:[A-Za-z0-9_-]+$/);
    expect(parseCeremonyInvitation(` ${line.slice(0, 40)}\n  ${line.slice(40)}\n`)).toEqual(anInvitation());
  });

  it('has other words when anything in it is another', () => {
    const one = anInvitation();
    const words = deriveVerificationWords(one).join(' ');
    expect(deriveVerificationWords(one)).toHaveLength(12);
    expect(matchesVerificationWords(words.toUpperCase().replaceAll(' ', '  '), one)).toBe(true);
    expect(matchesVerificationWords(words.split(' ').slice(0, 11).join(' '), one)).toBe(false);
    for (const changes of [{ round: 1 }, { clusterId: undefined }, { script: 'ceremony: unseal\n' }, { wanted: 'x' }]) {
      const { clusterId, ...rest } = { ...one, ...changes };
      expect(deriveVerificationWords({ ...rest, ...omitUndefined({ clusterId }) }).join(' ')).not.toBe(words);
    }
  });

  const packed = (value: unknown): string =>
    `quorate-invitation:${deflateRawSync(JSON.stringify(value)).toString('base64url')}`;

  it.each([
    ['nothing', ''],
    ['a share', 'ab'.repeat(33)],
    [
      'a receipt',
      renderCustodianReceipt({ bytes: serialiseCustodianReceiptBody(aReceipt(anInvitation())), signature }),
    ],
    ['one that is cut short', renderCeremonyInvitation(anInvitation()).slice(0, -30)],
    ['more fields', packed({ ...anInvitation(), more: 1 })],
    ['a bomb', `quorate-invitation:${deflateRawSync(Buffer.alloc(8 << 20)).toString('base64url')}`],
    ['control characters', packed(anInvitation({ wanted: 'the shares\u001b[2J' }))],
  ])('is not %s', async (_what, line) => {
    expect(await codeOf(() => parseCeremonyInvitation(line))).toBe('invitation-invalid');
  });
});

describe('a receipt', () => {
  const line = renderCustodianReceipt({ bytes: serialiseCustodianReceiptBody(aReceipt(anInvitation())), signature });

  it('is one line, read back with the bytes that were signed', () => {
    const receipt = parseCustodianReceipt(`${line}\n`);
    expect(receipt.body).toEqual(aReceipt(anInvitation()));
    expect(receipt.bytes).toEqual(serialiseCustodianReceiptBody(receipt.body));
    expect(receipt.signature).toEqual(signature);
  });

  it('has no place for a share', async () => {
    const share = 'ab'.repeat(33);
    const said = [{ peer: 'vault-1', request: 'PUT x', answer: 'unclear' as const, why: `it said ${share}` }];
    expect(await codeOf(() => serialiseCustodianReceiptBody(aReceipt(anInvitation(), { said })))).toBe('bug');
  });

  const packed = (value: unknown): string =>
    `quorate-receipt:${deflateRawSync(JSON.stringify(value)).toString('base64url')}`;
  const text = new TextDecoder().decode(serialiseCustodianReceiptBody(aReceipt(anInvitation())));
  const armour = new TextDecoder().decode(signature);

  it.each([
    ['a share', 'ab'.repeat(33)],
    ['unsigned', packed([text])],
    ['signed by other words', packed([text, 'trust me'])],
    ['in another form than was signed', packed([` ${text}`, armour])],
    ['with more fields', packed([JSON.stringify({ ...aReceipt(anInvitation()), more: 1 }), armour])],
  ])('is not what is %s', async (_what, other) => {
    expect(await codeOf(() => parseCustodianReceipt(other))).toBe('receipt-invalid');
  });
});
