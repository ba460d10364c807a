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

/** A keyring's keys outlive its epochs: they are replaced only when they are destroyed. */
export function describeExposedKeyring(
  keyring: string,
  node: string,
  epoch: number,
  affects: NonNullable<Holding['affects']>,
): Holding {
  return {
    kind: 'key-share',
    description: `the keys of the keyring ${keyring}/${node} up to version ${epoch}, until they are destroyed`,
    next: `quorate keyring rotate ${keyring} --node ${node} # then reseal, and destroy the old versions`,
    affects,
  };
}
