import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  unwrapCustodianTokenFile,
  renderWrappedCustodianToken,
} from '../../../src/ceremony/remote/joining/unwrap-custodian-token.ts';
import {
  deleteCustodianTokenPolicyAndRoles,
  issueWrappedCustodianToken,
  writeCustodianTokenPolicy,
} from '../../../src/ceremony/remote/custodian-tokens.ts';
import { Secret } from '../../../src/core/secret.ts';
import { peersOf } from '../../support/ceremony.ts';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';

const CEREMONY = '2027-01-12-drill-19fe0c2d';

describe('tickets', () => {
  const live = sharedCluster({ peers: 1 });

  it('are for custodians of any name, and each is told from the others', async () => {
    const [peer] = peersOf(live().cluster);
    if (peer === undefined) throw new Error('no peer');
    const session = peer.session(Secret.fromText(live().rootToken));
    const login = { session, announce: () => Promise.resolve() };
    await writeCustodianTokenPolicy(login, CEREMONY, undefined, '');
    const folder = await temporaryFolder();
    const paths = new Set<string>();
    const holders = ["Alice O'Neil", 'Søren Ødegård', 'Sören Ødegård', 'Sven Ædegård', '王伟', '王芳', 'Œ'];
    for (const [index, holder] of holders.entries()) {
      const terms = { ceremony: CEREMONY, holder, cidrs: ['127.0.0.1/32'], ttl: 600, wrapTtl: 600 };
      const ticket = await issueWrappedCustodianToken(login, terms);
      paths.add(ticket.path);
      const file = join(folder, `${index}.ticket`);
      await writeFile(file, renderWrappedCustodianToken(ticket), { mode: 0o600 });
      const token = await unwrapCustodianTokenFile(peer, file, { ceremony: CEREMONY, custodian: holder });
      const own = await session.request('POST', 'auth/token/lookup', { token });
      expect(at(own.body, 'data', 'meta', 'custodian')).toBe(holder);
      expect(at(own.body, 'data', 'policies')).toEqual([`quorate-ticket-${CEREMONY}`]);
      token.wipe();
      await writeFile(file, renderWrappedCustodianToken(ticket));
      expect(await codeOf(unwrapCustodianTokenFile(peer, file, { ceremony: CEREMONY, custodian: holder }))).toBe(
        'ticket-opened',
      );
    }
    expect(paths.size).toBe(holders.length);
    expect([...paths][0]).toBe(`auth/token/create/quorate-ticket-${CEREMONY}-alice-o-neil`);
    expect(await deleteCustodianTokenPolicyAndRoles(login, CEREMONY)).toBe(true);
    expect(await session.list('auth/token/roles')).toEqual([]);
  });
});
