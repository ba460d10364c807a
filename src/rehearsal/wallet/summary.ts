import { relative } from 'node:path';
import { renderScenarioSummary } from '../scenario/summary.ts';
import type { WalletRehearsal } from './rehearse.ts';

/** Renders the result of a wallet rehearsal as text. */
export function renderWalletRehearsalSummary(rehearsal: WalletRehearsal, elapsedMs: number): string[] {
  const { directory, publicKey, signatures, customers, record, recordVerified } = rehearsal;
  return renderScenarioSummary(rehearsal, elapsedMs, {
    success: 'the wallet signs after restoring a lost MPC node',
    servers: 'clusters',
    rows: {
      'public key': publicKey,
      'signatures': `${signatures.filter((one) => one.verified).length} of ${signatures.length} verified`,
      'customers': `${customers.filter((one) => one.verified).length} of ${customers.length} keys sign after the recovery`,
      'record': `${relative(directory, record)} (${recordVerified ? 'verified' : 'NOT verified'})`,
    },
  });
}
