import type { CeremonyInvitation } from './invitation.ts';
import type { CustodianReceipt } from './custodian-receipt.ts';
import type { CeremonySessionSigningKey } from './session-signing-key.ts';
import type { CeremonyStatusMessage } from './ceremony-status-message.ts';

/** The tickets in the invitations, each encrypted to its holder. */
export interface EncryptedCustodianTokens {
  readonly issuedAt: number;
  readonly tickets: { readonly holder: string; readonly ciphertext: string }[];
}

/** The state of the latest invitation, as the custodians are told it. */
export type CeremonyInvitationProgress = Pick<CeremonyStatusMessage, 'state' | 'received' | 'turns' | 'refused'>;

/**
 * The way to custodians who take part from their own machines, as a ceremony sees it: invitations go out, receipts
 * come in. No share takes it.
 */
export interface RemoteCustodians {
  readonly key: CeremonySessionSigningKey;
  /** Set by the first invitation that needs tickets. */
  tickets?: EncryptedCustodianTokens | undefined;
  /** Hands out an invitation, with the words that people compare. */
  invite(invitation: CeremonyInvitation, progress: CeremonyInvitationProgress): Promise<void>;
  report(progress: CeremonyInvitationProgress): Promise<void>;
  /**
   * The next line that was handed in, by any channel; undefined when none came within `patience` milliseconds,
   * and null when people say that none will come. @throws QuorateError `cancelled`.
   */
  next(patience: number): Promise<string | undefined | null>;
  /** The fingerprint (`SHA256:...`) of the SSH key that signed this receipt; undefined when none did. */
  signer(receipt: CustodianReceipt): Promise<string | undefined>;
}
