import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import type { IdempotencyEntry } from '../../src/credentials/idempotency-store.ts';
import {
  IdempotencyKey,
  type IdempotentIssuanceCallbacks,
  issueCredentialIdempotently,
} from '../../src/credentials/idempotency.ts';
import type { ResponseFields } from '../../src/vault/responses/parse.ts';
import { codeOf } from '../support/errors.ts';

/** One entry with check-and-set, which several jobs share. */
function createStore(entry?: IdempotencyEntry, isContested = false) {
  const stored = { version: 0, entry };
  const store = {
    read: () => Promise.resolve({ ...stored }),
    replace(version: number, next: IdempotencyEntry) {
      if (isContested || version !== stored.version) return Promise.resolve(false);
      Object.assign(stored, { version: version + 1, entry: next });
      return Promise.resolve(true);
    },
    seal: (content: unknown) => Promise.resolve(JSON.stringify(content)),
    unseal: (box: string) => Promise.resolve(JSON.parse(box) as ResponseFields),
  };
  return { stored, open: () => new IdempotencyKey(() => Promise.resolve(store)) };
}

const issuance = (name: string, discarded: string[]): IdempotentIssuanceCallbacks<string> => ({
  restore: ({ id }) => Promise.resolve(String(id)),
  claim: () => ({ issue: () => Promise.resolve(name) }),
  serialize: (id) => ({ id }),
  discard: (id) => Promise.resolve(discarded.push(id)),
});

describe('issueCredentialIdempotently', () => {
  it('gives concurrent jobs one credential, and revokes the others', async () => {
    const { open, stored } = createStore();
    const discarded: string[] = [];
    const issued = await Promise.all(
      ['a', 'b', 'c'].map((name) => issueCredentialIdempotently(open(), issuance(name, discarded))),
    );
    expect(new Set(issued).size).toBe(1);
    expect([...discarded, issued[0]].toSorted()).toEqual(['a', 'b', 'c']);
    expect(stored.entry).toMatchObject({ state: 'issued', box: JSON.stringify({ id: issued[0] }) });
  });

  it('revokes every credential that it could not store', async () => {
    const discarded: string[] = [];
    expect(
      await codeOf(issueCredentialIdempotently(createStore(undefined, true).open(), issuance('x', discarded))),
    ).toBe('idempotency-busy');
    expect(discarded).toHaveLength(8);
  });

  it("revokes a dead job's claim, and stores its own before it issues", async () => {
    const { open, stored } = createStore({ state: 'claimed', claim: 'dead', box: '{"token":"old"}' });
    const steps: unknown[] = [];
    await issueCredentialIdempotently(open(), {
      ...issuance('x', []),
      takeOver: ({ token }) => Promise.resolve(void steps.push(token)),
      claim: () => ({
        content: { token: 'new' },
        issue() {
          steps.push(stored.entry?.box);
          return Promise.resolve('x');
        },
      }),
    });
    expect(steps).toEqual(['old', '{"token":"new"}']);
  });

  it.each([
    [true, 'nothing was thrown', 2],
    [false, 'credential-reply-lost', 1],
  ])('repeats a lost request only if its claim was revoked: %s', async (isRevoked, code, expected) => {
    let requests = 0;
    const issue = (): Promise<string> =>
      (requests += 1) === 1 ? Promise.reject(new QuorateError('credential-reply-lost', 'lost')) : Promise.resolve('x');
    const claim = () => ({ issue, abandon: () => Promise.resolve(isRevoked) });
    expect([await codeOf(issueCredentialIdempotently(undefined, { ...issuance('x', []), claim })), requests]).toEqual([
      code,
      expected,
    ]);
  });
});
