import assert from 'node:assert/strict';
import type { Ended } from '../../support/quorate.ts';
import { assertDone, type PlayedWallet } from './disaster-wallet.ts';

/** Asserts that a command printed each text. A recovery checks a hint with this before it follows the hint. */
export function assertPrinted({ stdout, stderr }: Ended, ...texts: readonly string[]): void {
  const output = `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ');
  for (const text of texts) assert.ok(output.includes(text), `expected "${text}" in: ${stdout}${stderr}`);
}

export function assertFailed(ended: Ended, ...texts: readonly string[]): void {
  assert.notEqual(ended.status, 0, `expected a failure, but got: ${ended.stdout}${ended.stderr}`);
  assertPrinted(ended, ...texts);
}

export async function assertCannotSign(wallet: PlayedWallet): Promise<void> {
  assert.equal(await wallet.canSign(), false, 'the wallet still signs, so the disaster had no effect');
}

export async function assertCommitted(wallet: PlayedWallet, epoch: number): Promise<void> {
  assertPrinted(assertDone(await wallet.operator('status')), `epoch ${epoch} is committed`);
}
