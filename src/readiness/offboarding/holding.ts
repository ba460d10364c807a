import type { Loss } from '../../config/readiness.ts';

/** A key, credential or copy that a departed person or a lost machine can still use. */
export interface Holding {
  readonly kind:
    | 'share'
    | 'snapshot'
    | 'backup-piece'
    | 'backup'
    | 'signer'
    | 'secret-id'
    | 'ticket'
    | 'signing-key'
    | 'key-share';
  readonly description: string;
  /** The command or edit that ends the holding. */
  readonly next: string;
  /** The ceremony script that `quorate offboard` writes for that command. */
  readonly script?: string;
  /** The answer that stays at no until then. */
  readonly affects?: { readonly kind: 'cluster' | 'wallet'; readonly name: string; readonly loss: Loss };
}
