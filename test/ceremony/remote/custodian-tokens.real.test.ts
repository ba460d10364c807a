import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  unwrapCustodianTokenFile,
  renderWrappedCustodianToken,
} from '../../../src/ceremony-protocol/tickets/unwrap-custodian-token.ts';
import {
  type CustodianTokenIssuer,
  deleteCustodianTokenPolicyAndRoles,
  issueWrappedCustodianToken,
  restrictCustodianTokensToCurrentOperation,
  writeCustodianTokenPolicy,
} from '../../../src/ceremony/remote/custodian-tokens.ts';
import { Secret } from '../../../src/core/secret.ts';
import { peersOf } from '../../support/ceremony.ts';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';
import { anInvitation } from './samples.ts';

const CEREMONY = '2027-01-12-drill-19fe0c2d';

describe('tickets', () => {
  const live = sharedCluster({ peers: 1 });

  it('are for custodians of any name, and each is told from the others', async () => {
    const [peer] = peersOf(live().cluster);
    if (peer === undefined) throw new Error('no peer');
    const session = peer.session(Secret.fromText(live().rootToken));
    const login = { session, announce: () => Promise.resolve() };
    const policy = await writeCustodianTokenPolicy(login, CEREMONY, undefined, '');
    const folder = await temporaryFolder();
    const paths = new Set<string>();
    const holders = ["Alice O'Neil", 'Søren Ødegård', 'Sören Ødegård', 'Sven Ædegård', '王伟', '王芳', 'Œ'];
    for (const [index, holder] of holders.entries()) {
      const terms = { ceremony: CEREMONY, holder, policy, cidrs: ['127.0.0.1/32'], ttl: 600, wrapTtl: 600 };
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
    expect(await deleteCustodianTokenPolicyAndRoles(login, CEREMONY, { leaveMarker: false })).toBe(true);
    expect(await session.list('auth/token/roles')).toEqual([]);
    expect((await session.list('sys/policies/acl')).filter((name) => name.startsWith('quorate-ticket-'))).toEqual([]);
  });
});

describe('a revoked ticket', () => {
  const live = sharedCluster({ peers: 1 });
  const withMarker = { leaveMarker: true };

  /** Returns an issuer with only the `ceremony-tickets` policy of the first release, which clusters still have. */
  async function prepare(ceremony: string) {
    const [peer] = peersOf(live().cluster);
    if (peer === undefined) throw new Error('no peer');
    const root = peer.session(Secret.fromText(live().rootToken));
    const script = await readFile(join(import.meta.dirname, '../../released/ceremonies/init/script.yaml'), 'utf8');
    const rules = script.split('\n').filter((line) => /path "(.*quorate-ticket-\*|auth\/token\/roles)"/.test(line));
    const createIssuer = async (name: string, policy: string): Promise<CustodianTokenIssuer> => {
      await root.write(`sys/policies/acl/${name}`, { policy });
      const created = await root.request('POST', 'auth/token/create', { policies: [name] });
      const session = peer.session(Secret.fromText(String(at(created.body, 'auth', 'client_token'))));
      return { session, announce: () => Promise.resolve() };
    };
    const issuer = await createIssuer('ceremony-tickets', rules.join('\n'));
    const invitation = { ...anInvitation(), ceremony };
    const statusPath = `${await peer.endpoint('rotate-root-key')}/init`;

    /** Issues a ticket. @returns a function that reports whether the ticket may read the rotation's status. */
    const issue = async (holder: string): Promise<() => Promise<boolean>> => {
      const policy = await writeCustodianTokenPolicy(issuer, ceremony, invitation, '');
      const terms = { ceremony, holder, policy, cidrs: ['127.0.0.1/32'], ttl: 600, wrapTtl: 600 };
      const file = join(await temporaryFolder(), 'ticket');
      await writeFile(file, renderWrappedCustodianToken(await issueWrappedCustodianToken(issuer, terms)), {
        mode: 0o600,
      });
      const ticket = peer.session(await unwrapCustodianTokenFile(peer, file, { ceremony, custodian: holder }));
      return async () => {
        const { status } = await ticket.request('GET', statusPath);
        expect([200, 403]).toContain(status);
        return status === 200;
      };
    };
    return { issuer, invitation, issue, createIssuer };
  }

  it('stays unusable when tickets are issued or updated afterwards', async () => {
    const ceremony = '2027-01-12-drill-00000001';
    const { issuer, invitation, issue } = await prepare(ceremony);
    const revoked: (() => Promise<boolean>)[] = [];
    for (let theft = 0; theft < 3; theft += 1) {
      const [alice, bo] = [await issue('Alice'), await issue('Bo')];
      expect(await restrictCustodianTokensToCurrentOperation(issuer, invitation, '')).toEqual({
        hasTickets: true,
        revocationCount: theft,
      });
      expect([await alice(), await bo()]).toEqual([true, true]);
      for (const works of revoked) expect(await works()).toBe(false);
      expect(await deleteCustodianTokenPolicyAndRoles(issuer, ceremony, withMarker)).toBe(true);
      expect(await restrictCustodianTokensToCurrentOperation(issuer, invitation, '')).toEqual({
        hasTickets: false,
        revocationCount: theft + 1,
      });
      revoked.push(alice, bo);
    }
    for (const works of revoked) expect(await works()).toBe(false);
  });

  it('stays unusable if the ceremony was updating its policy during the revocation', async () => {
    const ceremony = '2027-01-12-drill-00000002';
    const { issuer, invitation, issue } = await prepare(ceremony);
    const works = await issue('Alice');
    // The announcement comes after the check for the policy, and before the write.
    const nextStep = { ...invitation, step: { ...invitation.step, id: 'next' } };
    let revocation: Promise<boolean> | undefined;
    const announce = async (): Promise<void> => {
      await (revocation ??= deleteCustodianTokenPolicyAndRoles(issuer, ceremony, withMarker));
    };
    expect(await codeOf(restrictCustodianTokensToCurrentOperation({ ...issuer, announce }, nextStep, ''))).toBe(
      'denied',
    );
    expect([await revocation, await works()]).toEqual([true, false]);
  });

  it('is not reported as outdated to a token that may only read its current policy', async () => {
    const { invitation, issue, createIssuer } = await prepare('2027-01-12-drill-00000004');
    await issue('Alice');
    const reader = await createIssuer('reader', 'path "sys/policies/acl/*" { capabilities = ["read"] }');
    expect(await restrictCustodianTokensToCurrentOperation(reader, invitation, '')).toMatchObject({ hasTickets: true });
    const nextStep = { ...invitation, step: { ...invitation.step, id: 'next' } };
    expect(await codeOf(restrictCustodianTokensToCurrentOperation(reader, nextStep, ''))).toBe('denied');
  });

  it('is revoked by the second attempt if the first was interrupted', async () => {
    const ceremony = '2027-01-12-drill-00000003';
    const { issuer, issue } = await prepare(ceremony);
    const works = await issue('Alice');
    const announce = ([path = '']: readonly string[]): Promise<void> =>
      path.endsWith(ceremony) ? Promise.reject(new Error('killed')) : Promise.resolve();
    await expect(deleteCustodianTokenPolicyAndRoles({ ...issuer, announce }, ceremony, withMarker)).rejects.toThrow(
      'killed',
    );
    expect(await works()).toBe(true);
    expect(await deleteCustodianTokenPolicyAndRoles(issuer, ceremony, withMarker)).toBe(true);
    expect(await works()).toBe(false);
  });
});
