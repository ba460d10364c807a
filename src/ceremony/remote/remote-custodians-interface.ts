import type { CeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import type { CustodianReceipt } from '../../ceremony-protocol/messages/custodian-receipt.ts';
import type { CeremonySessionSigningKey } from '../../ceremony-protocol/messages/session-signing-key.ts';
import type { CeremonyStatusMessage } from '../../ceremony-protocol/messages/ceremony-status-message.ts';

/** The tickets in the invitations, each encrypted to its holder. */
export interface EncryptedCustodianTokens {
  readonly issuedAt: number;
  readonly tickets: { readonly holder: string; readonly ciphertext: string }[];
}

/** The latest invitation's progress, as reported to the custodians. */
export type CeremonyInvitationProgress = Pick<CeremonyStatusMessage, 'state' | 'received' | 'turns' | 'refused'>;

/**
 * The ceremony's channel to remote custodians: it sends invitations and receives receipts. It never carries a plaintext
 * share.
 */
export interface RemoteCustodians {
  readonly key: CeremonySessionSigningKey;
  /** Set by the first invitation that needs tickets. */
  tickets?: EncryptedCustodianTokens | undefined;
  /** Publishes an invitation and shows its verification words. */
  invite(invitation: CeremonyInvitation, progress: CeremonyInvitationProgress): Promise<void>;
  report(progress: CeremonyInvitationProgress): Promise<void>;
  /**
   * Returns the next line received on any channel: undefined if none arrives within `timeoutMs` milliseconds, null if
   * the administrator stops waiting.
   * @throws QuorateError `cancelled`.
   */
  next(timeoutMs: number): Promise<string | undefined | null>;
  /**
   * Returns the fingerprint (`SHA256:...`) of the SSH key that signed the receipt; undefined if the signature is
   * invalid.
   */
  signer(receipt: CustodianReceipt): Promise<string | undefined>;
}
