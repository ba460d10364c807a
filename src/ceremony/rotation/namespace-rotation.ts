import type { PreflightContext, CeremonyContext } from '../engine/ceremony-kind.ts';
import { fetchPeerStatuses } from '../../ceremony-protocol/cluster/peer-status.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import { findRecordedChecks } from '../../record/events.ts';

const CODE = 'namespace-rotation';

/**
 * Rejects rotating a namespace's shares in a cluster with a Shamir seal. OpenBao 2.7.2 overwrites the cluster's stored
 * unseal key with the namespace's, so every later leader fails to read it and seals itself permanently. Rotating the
 * cluster's shares rewrites that key, as long as there is still a leader. An auto-unseal cluster has no such key.
 */
export async function checkNamespaceRotationSafety(run: PreflightContext): Promise<readonly PreflightFinding[]> {
  const { namespace } = run.cluster;
  if (namespace === undefined) return [];
  const servers = (await run.enter?.(''))?.cluster.peers ?? [];
  const statuses = await fetchPeerStatuses(servers, { signal: run.signal });
  const sealTypes = statuses.flatMap(({ seal }) => (seal === undefined ? [] : [seal.type]));
  if (sealTypes.length > 0 && sealTypes.every((type) => type !== 'shamir')) {
    return [
      passedCheck(
        CODE,
        "the cluster uses auto-unseal, so rotating a namespace's shares cannot affect how the cluster unseals",
      ),
    ];
  }
  return [
    failedCheck(
      CODE,
      `rotating the shares of ${namespace} makes this cluster seal itself permanently at the next leader change`,
      "OpenBao 2.7.2 overwrites the cluster's unseal key with the namespace's. To proceed, override this check with --accept and rotate the cluster's " +
        'root key immediately afterwards, before any restart: quorate rotate-root-key, without the namespace.',
    ),
  ];
}

/** Warns that the cluster's root key must be rotated at once, if the safety check was overridden. */
export async function warnToRotateClusterRootKey(run: CeremonyContext): Promise<void> {
  if (!findRecordedChecks(run.events, CODE).some(({ ok }) => !ok)) return;
  const text =
    "do not restart any peer: rotate the cluster's root key now, with quorate rotate-root-key without the namespace; " +
    'until then, every peer that becomes the leader seals itself, and no shares can unseal it';
  run.people.say(`!!  ${text.replace(/^./, (one) => one.toUpperCase())}.`);
  await run.record({ event: 'note', text });
}
