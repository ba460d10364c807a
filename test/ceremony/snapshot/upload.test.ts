import { describe, expect, it } from 'vitest';
import { didUploadTimeOut } from '../../../src/ceremony/snapshot/upload.ts';
import { QuorateError } from '../../../src/core/errors.ts';

describe('an upload that the listener cut off', () => {
  it.each([
    ['server-error', 'vault-1 answered POST with status 500: failed reading snapshot: read tcp: i/o timeout', 31_000],
    ['server-error', 'vault-1 answered POST with status 500: failed to read request body', 31_000],
    ['server-unreachable', 'vault-1 closed the connection', 30_000],
  ] as const)('is known by %s: %s', (code, message, lasted) => {
    expect(didUploadTimeOut(new QuorateError(code, message), lasted)).toBe(true);
  });

  it('is no other failure', () => {
    expect(didUploadTimeOut(new QuorateError('server-unreachable', 'vault-1 closed the connection'), 900)).toBe(false);
    expect(didUploadTimeOut(new QuorateError('denied', 'vault-1 denied it'), 40_000)).toBe(false);
  });
});
