import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  renderWrappedCustodianToken,
  unwrapCustodianTokenFile,
} from '../../../src/ceremony-protocol/tickets/unwrap-custodian-token.ts';
import { codeOf } from '../../support/errors.ts';
import { temporary } from '../../record/samples.ts';

const path = 'auth/token/create/quorate-ticket-drill-alice';

describe.each(['sys/wrapping/lookup', 'sys/wrapping/unwrap'])('a failure of %s', (failing) => {
  it.each([
    [400, 'ticket-opened', ['wrapping token is not valid or does not exist']],
    [403, 'ticket-opened', ['permission denied']],
    [403, 'denied', []],
    [429, 'rate-limited', ['rate limit quota exceeded']],
    [500, 'server-error', ['internal error']],
    [503, 'sealed', ['Vault is sealed']],
  ])('with status %i is %s', async (status, code, errors) => {
    const file = join(temporary(), 'alice.ticket');
    const ticket = { ceremony: 'drill', holder: 'Alice', wrapped: 's.wrapped', path };
    await writeFile(file, renderWrappedCustodianToken(ticket), { mode: 0o600 });
    const found = { status: 200, errors: [], body: { data: { creation_path: path } } };
    const request = (_: string, to: string) => Promise.resolve(to === failing ? { status, errors } : found);
    const peer = { name: 'vault-1', session: () => ({ request, close: () => undefined }) };
    expect(await codeOf(unwrapCustodianTokenFile(peer as never, file, { ceremony: 'drill', custodian: 'Alice' }))).toBe(
      code,
    );
  });
});
