import { describe, expect, it } from 'vitest';
import {
  type AuditEntry,
  getClientIdentity,
  isForwardedToActiveNode,
  isLoginRequest,
  isRefusedRequest,
  isAuditEntry,
  formatClientName,
} from '../../../src/vault/audit/entry.ts';
import { sampled } from '../../watch/samples.ts';

const answerTo = (what: string): AuditEntry => sampled(what).findLast(({ type }) => type === 'response')!;

describe('an entry of an audit log', () => {
  it('names who, what and from where', () => {
    const entry = answerTo('policy written');
    expect([
      formatClientName(entry),
      entry.request.operation,
      entry.request.path,
      entry.request.remote_address,
    ]).toEqual(['root', 'update', 'sys/policies/acl/w', '127.0.0.1']);
  });

  it('tells a refusal, also of AppRole, which has no error of its own', () => {
    expect(
      ['wrong password', 'wrong secret id', 'made-up token'].map((what) => isRefusedRequest(answerTo(what))),
    ).toEqual([true, true, true]);
    expect(isRefusedRequest(answerTo('policy written'))).toBe(false);
  });

  it('tells a login, and whose it is', () => {
    const entry = answerTo('login');
    expect([isLoginRequest(entry), formatClientName(entry), getClientIdentity(entry)]).toEqual([
      true,
      'userpass-eve',
      '279999bd-5c69-7a83-1ed4-ce1a7234b2f5',
    ]);
    expect(isLoginRequest(answerTo('policy written'))).toBe(false);
  });

  it('tells what a standby handed on from what failed', () => {
    const handedOn = sampled('a write that a standby hands on').filter(isForwardedToActiveNode);
    expect(handedOn.map(({ type }) => type)).toEqual(['response']);
    expect(isForwardedToActiveNode(answerTo('wrong password'))).toBe(false);
  });

  it('is nothing else', () => {
    const others = [null, [], {}, { type: 'request' }, { type: 'response', time: '', request: { path: 1 } }];
    expect(others.filter(isAuditEntry)).toEqual([]);
    const text = JSON.stringify(answerTo('login'));
    expect([text, text.replace('"127.0.0.6"', '6')].map((one) => isAuditEntry(JSON.parse(one)))).toEqual([true, false]);
  });
});
