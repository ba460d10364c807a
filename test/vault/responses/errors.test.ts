import { expect, it } from 'vitest';
import { toResponseError } from '../../../src/vault/responses/errors.ts';

const asked = (status: number, ...errors: string[]) => toResponseError('vault-1', 'GET sys/mounts', { status, errors });

it('tells a refusal that no server makes from those that they make', () => {
  expect(asked(403)).toMatchObject({ code: 'denied' });
  expect(asked(503, 'Vault is sealed')).toMatchObject({ code: 'sealed' });
  expect(asked(500, 'internal error')).toMatchObject({ code: 'server-error', hint: undefined });
  expect(asked(404)).toMatchObject({ code: 'server-error', hint: undefined });
  for (const status of [400, 502, 503]) {
    expect(asked(status)).toMatchObject({
      code: 'server-error',
      hint: expect.stringContaining('load balancer') as string,
    });
  }
});

it('gives the advice of who asked, but for a token that is not known', () => {
  const advised = (status: number, ...errors: string[]): string | undefined =>
    toResponseError('the server', 'GET sys/mounts', { status, errors }, 'Do this.').hint;
  expect([advised(403), advised(403, '1 error occurred: permission denied'), advised(500)]).toEqual(
    Array(3).fill('Do this.'),
  );
  expect(advised(403, 'permission denied')).toContain('Log in again');
});
