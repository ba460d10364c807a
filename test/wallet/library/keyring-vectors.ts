import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Keyring, NodeError } from '../../../src/wallet/library/node.ts';

interface Vector {
  readonly comment: string;
  readonly keyId: string;
  readonly sealed: string;
}

interface Vectors {
  readonly handover: { readonly keyring: { readonly challenge: string; readonly keys: readonly { key: string }[] } };
  readonly valid: readonly (Vector & Record<'nonce' | 'plaintext' | 'associatedData', string> & { version: number })[];
  readonly invalid: readonly (Vector & { readonly error: string })[];
  readonly usage: object;
}

export const VECTORS = JSON.parse(readFileSync(join(import.meta.dirname, 'vectors.json'), 'utf8')) as Vectors;

export const fromHex = (hex: string): Buffer => Buffer.from(hex, 'hex');
export const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Passes a handover to `readKeyring` or `readHandover` in a file. */
export function readWith<T>(read: (file: string) => T, handover: object): T {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-keyring-'));
  try {
    writeFileSync(join(folder, 'handover.json'), JSON.stringify(handover));
    return read(join(folder, 'handover.json'));
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Returns the result of `open` in the form of the vectors. */
export function tryOpen(
  keyring: Keyring,
  keyId: string,
  sealed: Uint8Array,
): { plaintext: string } | { error: string } {
  try {
    return { plaintext: toHex(keyring.open(keyId, sealed)) };
  } catch (error) {
    if (error instanceof NodeError) return { error: error.code };
    throw error;
  }
}
