// Servers: none
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import { readKeyring } from '../../../src/wallet/library/node.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { buildGo, NO_GO } from '../../support/go.ts';
import { fromHex, readWith, toHex, tryOpen, VECTORS } from './keyring-vectors.ts';

describe.skipIf(NO_GO !== undefined)('the keyring format in Go', () => {
  const { handover, valid, invalid, usage } = VECTORS;
  let program: string;
  beforeAll(async () => {
    program = await buildGo(join(import.meta.dirname, 'keyring.go'), join(await temporaryFolder(), 'keyring'));
  });

  function runGo(requests: readonly object[]): { results: { sealed: string }[] } {
    const output = execFileSync(program, { input: JSON.stringify({ handover, requests }), encoding: 'utf8' });
    return JSON.parse(output) as { results: { sealed: string }[] };
  }

  it('opens, rejects and counts the test vectors', () => {
    expect(runGo([...valid, ...invalid].map(({ keyId, sealed }) => ({ keyId, sealed })))).toEqual({
      results: [...valid.map(({ plaintext }) => ({ plaintext })), ...invalid.map(({ error }) => ({ error }))],
      usage,
    });
  });

  it('reproduces the valid test vectors', () => {
    const { results } = runGo(
      valid.map(({ keyId, version, nonce, plaintext }) => ({ keyId, version, nonce, plaintext })),
    );
    expect(results).toEqual(valid.map(({ associatedData, sealed }) => ({ associatedData, sealed })));
  });

  it('exchanges records with quorate/node in both directions', () => {
    const keyring = readWith(readKeyring, handover);
    const generator = fc.record({
      keyId: fc.string({ unit: 'binary', minLength: 1, maxLength: 256, size: 'max' }),
      plaintext: fc.uint8Array({ maxLength: 300, size: 'max' }).map(toHex),
    });
    const cases = fc.sample(generator, { seed: 1, numRuns: 200 });
    const expected = cases.map(({ plaintext }) => ({ plaintext }));
    const ours = cases.map(({ keyId, plaintext }) => ({
      keyId,
      sealed: toHex(keyring.seal(keyId, fromHex(plaintext))),
    }));
    expect(runGo(ours).results).toEqual(expected);
    const theirs = runGo(cases).results;
    expect(cases.map(({ keyId }, at) => tryOpen(keyring, keyId, fromHex(theirs[at]!.sealed)))).toEqual(expected);
  });
});
