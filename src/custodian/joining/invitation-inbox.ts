import { isQuorateError } from '../../core/errors.ts';
import {
  type CeremonyInvitation,
  parseCeremonyInvitation,
  computeSessionDigest,
  hasInvitationExpired,
} from '../../ceremony-protocol/messages/invitation.ts';
import type { CeremonySessionSignature } from '../../ceremony-protocol/messages/session-signing-key.ts';
import {
  isCeremonyEndMessage,
  parseCeremonyStatusMessage,
  type CeremonyStatusMessage,
} from '../../ceremony-protocol/messages/ceremony-status-message.ts';

export type SignedCeremonyInvitation = CeremonyInvitation & { readonly session: CeremonySessionSignature };

export const isSignedCeremonyInvitation = (invitation: CeremonyInvitation): invitation is SignedCeremonyInvitation =>
  invitation.session !== undefined;

/**
 * Keeps the latest invitation and status of each session, regardless of channel and order of arrival. An attacker can
 * create a session, so one is trusted only after the custodian has compared its verification words.
 */
export class CeremonyInvitationInbox {
  readonly #invitations = new Map<string, SignedCeremonyInvitation>();
  readonly #statuses = new Map<string, CeremonyStatusMessage>();

  /**
   * Adds a message.
   * @returns whether the line is a signed invitation or status message.
   */
  add(line: string): boolean {
    const status = parseCeremonyStatusMessage(line);
    if (status !== undefined) {
      const latestSequence = this.#statuses.get(status.session.key)?.session.sequence ?? 0;
      if (status.session.sequence > latestSequence) this.#statuses.set(status.session.key, status);
      return true;
    }
    try {
      const invitation = parseCeremonyInvitation(line);
      if (isSignedCeremonyInvitation(invitation)) this.addInvitation(invitation);
      return isSignedCeremonyInvitation(invitation);
    } catch (error) {
      if (isQuorateError(error, 'invitation-invalid')) return false;
      throw error;
    }
  }

  addInvitation(invitation: SignedCeremonyInvitation): void {
    const digest = computeSessionDigest(invitation);
    const latestSequence = this.#invitations.get(digest)?.session.sequence ?? 0;
    if (invitation.session.sequence > latestSequence) this.#invitations.set(digest, invitation);
  }

  /** Returns the latest invitation of the same session. */
  latest(invitation: SignedCeremonyInvitation): SignedCeremonyInvitation {
    return this.#invitations.get(computeSessionDigest(invitation)) ?? invitation;
  }

  status({ session }: SignedCeremonyInvitation): CeremonyStatusMessage | undefined {
    return this.#statuses.get(session.key);
  }

  /** Reports whether the invitation still accepts shares, according to the messages received. */
  isOpen(invitation: SignedCeremonyInvitation): boolean {
    const { sequence } = invitation.session;
    if (this.latest(invitation).session.sequence > sequence) return false;
    const status = this.status(invitation);
    if (status === undefined || status.invitation < sequence) return true;
    return status.invitation === sequence && status.state === 'collecting';
  }

  /** Reports whether the administrator has confirmed this custodian's receipt for the invitation. */
  hasReceived(invitation: SignedCeremonyInvitation, custodian: string): boolean {
    const status = this.status(invitation);
    return status?.invitation === invitation.session.sequence && status.received.includes(custodian);
  }

  hasTurn(invitation: SignedCeremonyInvitation, custodian: string): boolean {
    const status = this.status(invitation);
    return status?.invitation === invitation.session.sequence && status.turns.includes(custodian);
  }

  /** Returns an invitation of the session that has resumed the same ceremony, if there is one. */
  successor(invitation: SignedCeremonyInvitation): SignedCeremonyInvitation | undefined {
    const { ceremony, session } = invitation;
    return this.#newest((other) => other.ceremony === ceremony && other.session.started > session.started);
  }

  /** Returns, for each cluster, an invitation of the session that started last, unless it has ended or expired. */
  running(
    clusterOf: (invitation: SignedCeremonyInvitation) => string | undefined,
  ): readonly SignedCeremonyInvitation[] {
    const clusters = new Map([...this.#invitations.values()].map((one) => [one, clusterOf(one)]));
    return [...new Set(clusters.values())].flatMap((cluster) => {
      const newest = this.#newest((one) => cluster !== undefined && clusters.get(one) === cluster);
      if (newest === undefined || hasInvitationExpired(newest)) return [];
      const status = this.status(newest);
      return status !== undefined && isCeremonyEndMessage(status) ? [] : [newest];
    });
  }

  #newest(matches: (invitation: SignedCeremonyInvitation) => boolean): SignedCeremonyInvitation | undefined {
    const candidates = [...this.#invitations.values()].filter(matches);
    return candidates.sort((a, b) => a.session.started.localeCompare(b.session.started)).at(-1);
  }
}
