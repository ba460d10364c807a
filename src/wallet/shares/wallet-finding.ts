import type { Finding } from '../../core/diagnostic-finding.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { WalletStatusWarning } from './status.ts';

/** The result of one check of a wallet. */
export interface WalletFinding extends Finding {
  readonly code:
    | 'kv-store'
    | 'statements'
    | 'conflicting-statements'
    | 'commit-record'
    | 'acknowledgements'
    | 'commitment'
    | 'public-key'
    | 'encrypted-share'
    | 'signing-key'
    | 'node-state'
    | 'share'
    | 'old-share'
    | 'backup'
    | WalletStatusWarning['code'];
  /** A `note` is pending or cannot be verified by design. `unchecked` means that a KV store could not be read. */
  readonly severity: keyof typeof VERDICTS;
  readonly node?: string;
  readonly epoch?: number;
}

export type WalletFindingScope = Pick<WalletFinding, 'node' | 'epoch'>;

export const walletFinding = (
  code: WalletFinding['code'],
  severity: WalletFinding['severity'],
  message: string,
  scope: WalletFindingScope = {},
): WalletFinding => ({ code, severity, message, ...scope });

const VERDICTS = { ok: 'good', note: 'open', error: 'wrong', unchecked: 'unreachable' } as const;

/** A finding in the JSON output of `shares verify`. */
export interface WalletFindingJson extends WalletFindingScope {
  readonly verdict: (typeof VERDICTS)[keyof typeof VERDICTS];
  readonly text: string;
}

export function toWalletFindingJson({ severity, node, epoch, message, fix }: WalletFinding): WalletFindingJson {
  const text = fix === undefined ? message : `${message}. ${fix}`;
  return { verdict: VERDICTS[severity], ...omitUndefined({ node, epoch }), text };
}
