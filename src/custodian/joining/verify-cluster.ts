import { QuorateError } from '../../core/errors.ts';
import { type PeerStatus, fetchPeerStatuses } from '../../ceremony-protocol/cluster/peer-status.ts';
import { type CeremonyInvitation, hasInvitationExpired } from '../../ceremony-protocol/messages/invitation.ts';
import { type ClusterAccess, formatClusterOrNamespaceName } from '../../ceremony-protocol/cluster/cluster-access.ts';
import type { RemoteScript } from '../../ceremony-protocol/scripts/remote-scripts.ts';
import { formatUtcMinute } from '../../core/text-layout.ts';
import type { ScriptReview } from '../decision/facts.ts';
import { hasCeremonyEnded } from '../store/joined-ceremonies.ts';

/**
 * A received invitation, with the cluster as the custodian's own quorate.yaml describes it. Shares are sent only to
 * that cluster.
 */
export interface InvitationContext extends ClusterAccess {
  readonly invitation: CeremonyInvitation;
  /** The invitation's script, validated like any other. */
  readonly script: RemoteScript;
  readonly custodian: string;
  readonly review: ScriptReview;
  /** Whether this `join` stays until the end of the ceremony. */
  readonly signsRecord: boolean;
}

/**
 * Checks that this machine sees the same servers as the administrator: the same peers, TLS certificates and cluster ID.
 * @throws QuorateError `cluster-mismatch`, `server-identity`.
 */
export async function verifyClusterMatchesInvitation({
  invitation,
  cluster,
  signal,
  script,
}: InvitationContext): Promise<readonly PeerStatus[]> {
  const expectedName = formatClusterOrNamespaceName(script.cluster, invitation.namespace);
  if (expectedName !== cluster.name) {
    throw new QuorateError('cluster-mismatch', `the ceremony script is for ${expectedName}, not for ${cluster.name}`, {
      hint: 'Do not send your share. Call the administrator.',
    });
  }
  const statuses = await fetchPeerStatuses(cluster.peers, { signal });
  for (const { peer, seal } of statuses) {
    const expectedCertificate = invitation.peers.find(({ name }) => name === peer.name)?.certificate;
    if (
      expectedCertificate !== undefined &&
      peer.certificate !== undefined &&
      expectedCertificate !== peer.certificate
    ) {
      throw new QuorateError(
        'server-identity',
        `${peer.name} presents different TLS certificates to you and to the administrator`,
        {
          hint: 'Do not send your share. Either you or the administrator is not connected to the real server, or its certificate was just renewed.',
        },
      );
    }
    if (seal?.clusterId === undefined || invitation.clusterId === undefined) continue;
    if (seal.clusterId !== invitation.clusterId) {
      throw new QuorateError(
        'cluster-mismatch',
        `${peer.name} belongs to cluster ${seal.clusterId}, but the invitation is for ${invitation.clusterId}`,
        { hint: "Do not send your share. Compare your quorate.yaml with the administrator's." },
      );
    }
  }
  const unknownPeers = invitation.peers.filter(({ name }) => !cluster.peers.some((peer) => peer.name === name));
  if (unknownPeers.length > 0) {
    const names = unknownPeers.map(({ name }) => name).join(', ');
    throw new QuorateError('cluster-mismatch', `your quorate.yaml has no peer called ${names}`, {
      hint: 'Get the latest quorate.yaml from your reviewed source. Do not use a copy sent with the invitation.',
    });
  }
  return statuses;
}

/** The error when the operation of an invitation is no longer on the server. */
export class StaleInvitationError extends QuorateError {
  readonly wasShareSent: boolean;

  constructor(why: string, { wasShareSent = false } = {}) {
    super('not-ready', `${why}. ${wasShareSent ? 'Your share was sent, but not counted' : 'No share was requested'}`, {
      hint: 'This ceremony invitation is not current. Ask the administrator for the newest one.',
    });
    this.wasShareSent = wasShareSent;
  }
}

/** @throws StaleInvitationError if the invitation has expired, or this machine has seen its ceremony end. */
export function assertInvitationCurrent(home: string, invitation: CeremonyInvitation): void {
  if (hasCeremonyEnded(home, invitation.ceremony))
    throw new StaleInvitationError(`the ceremony ${invitation.ceremony} is already complete`);
  if (hasInvitationExpired(invitation))
    throw new StaleInvitationError(`the invitation expired on ${formatUtcMinute(invitation.expires ?? '')} UTC`);
}
