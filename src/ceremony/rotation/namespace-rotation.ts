import type { PreflightContext, CeremonyContext } from '../engine/ceremony-kind.ts';
import { fetchPeerStatuses } from '../cluster/peer-status.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import { findRecordedChecks } from '../record/events.ts';

const CODE = 'namespace-rotation';

/**
 * Where people unseal the cluster, new shares of a namespace cost it: the server writes the key of the namespace's shares
 * over that of the cluster's own. Whoever becomes the leader from then on cannot read it, and seals itself, for good. New
 * shares of the cluster write it anew, as long as a peer still leads (OpenBao 2.7.2; a cluster that unseals itself has
 * no such key).
 */
export async function checkNamespaceRotationSafety(run: PreflightContext): Promise<readonly PreflightFinding[]> {
  const { namespace } = run.cluster;
  if (namespace === undefined) return [];
  const servers = (await run.enter?.(''))?.cluster.peers ?? [];
  const surveys = await fetchPeerStatuses(servers, { signal: run.signal });
  const types = surveys.flatMap(({ seal }) => (seal === undefined ? [] : [seal.type]));
  if (types.length > 0 && types.every((type) => type !== 'shamir')) {
    return [passedCheck(CODE, "the cluster uses auto-unseal, so rotating a namespace's shares is safe")];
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

/** Says what is left to do, and at once, where the finding was accepted. */
export async function warnToRotateClusterRootKey(run: CeremonyContext): Promise<void> {
  if (!findRecordedChecks(run.events, CODE).some(({ ok }) => !ok)) return;
  const text =
    "do not restart any peer: rotate the cluster's root key now, with quorate rotate-root-key without the namespace; " +
    'until then, every peer that becomes the leader seals itself, and no shares can unseal it';
  run.people.say(`!!  ${text.replace(/^./, (one) => one.toUpperCase())}.`);
  await run.record({ event: 'note', text });
}
