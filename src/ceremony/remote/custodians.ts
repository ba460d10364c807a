import type { Invitation } from './invitation.ts';
import type { Receipt } from './receipt.ts';
import type { SessionSigningKey } from './session-key.ts';
import type { CeremonyStatusMessage } from './status-message.ts';

/** The tickets in the invitations, each encrypted to its holder. */
export interface SessionTickets {
  readonly issuedAt: number;
  readonly tickets: { readonly holder: string; readonly ciphertext: string }[];
}

/** The state of the latest invitation, as the custodians are told it. */
export type InvitationProgress = Pick<CeremonyStatusMessage, 'state' | 'received' | 'turns' | 'refused'>;

/**
 * The way to custodians who take part from their own machines, as a ceremony sees it: invitations go out, receipts
 * come in. No share takes it.
 */
export interface RemoteCustodians {
  readonly key: SessionSigningKey;
  /** Set by the first invitation that needs tickets. */
  tickets?: SessionTickets | undefined;
  /** Hands out an invitation, with the words that people compare. */
  invite(invitation: Invitation, progress: InvitationProgress): Promise<void>;
  report(progress: InvitationProgress): Promise<void>;
  /**
   * The next line that was handed in, by any channel; undefined when none came within `patience` milliseconds,
   * and null when people say that none will come. @throws QuorateError `cancelled`.
   */
  next(patience: number): Promise<string | undefined | null>;
  /** The fingerprint (`SHA256:...`) of the SSH key that signed this receipt; undefined when none did. */
  signer(receipt: Receipt): Promise<string | undefined>;
}
