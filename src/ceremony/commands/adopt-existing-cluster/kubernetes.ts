import * as v from 'valibot';
import { probePeerAddress } from '../../adopt-existing-cluster/probe-peer.ts';
import { extractAddressHost, fetchClusterMembers } from '../../adopt-existing-cluster/cluster-members.ts';
import { prefixWithPeerName } from '../../unseal/peer-unseal-state.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { buildKubectlEnvironment } from '../../../cli/connect-cluster/kubernetes.ts';
import { type KubernetesConfig, kubernetesSchema } from '../../../config/kubernetes.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { isTokenLike } from '../../../core/secret-detection.ts';
import { readVaultVariable } from '../../../vault/cluster/environment-variables.ts';
import { readCurrentKubeContext } from '../../../vault/kubernetes/kubectl.ts';
import type { Peer, PeerSession } from '../../../vault/cluster/peer.ts';
import { getVaultCliName } from '../../../vault/cluster/detect-vault-or-bao-cli.ts';

/** Matches the servers and the StatefulSet of both Helm charts, and neither the agent injector nor the CSI provider. */
const CHART_SELECTOR = 'app.kubernetes.io/name in (vault,openbao)';

export const kubernetesOptions = {
  'kube-namespace': { value: 'NAME', description: "the Kubernetes namespace of the cluster's pods (uses kubectl)" },
  'kube-context': { value: 'NAME', description: "kubectl's context (default: the current one)" },
  'kube-selector': { value: 'LABELS', description: "the pods' label selector (default: the Helm charts' labels)" },
  'accept-plaintext': { description: 'accept pods without TLS: Kubernetes can then read shares and tokens' },
} as const;

export interface KubernetesOptionValues {
  readonly 'kube-namespace'?: string;
  readonly 'kube-context'?: string;
  readonly 'kube-selector'?: string;
  readonly 'accept-plaintext'?: boolean;
}

/**
 * Returns the `kubernetes` entry that the options describe, or undefined if none of them is given.
 * @throws QuorateError `usage`; as `readCurrentKubeContext`.
 */
export async function readKubernetesOptions(
  { env, signal }: CommandContext,
  values: KubernetesOptionValues,
): Promise<KubernetesConfig | undefined> {
  const { 'kube-namespace': namespace, 'kube-context': context, 'kube-selector': selector } = values;
  const isPlaintext = values['accept-plaintext'] === true;
  if (namespace === undefined) {
    if (context === undefined && selector === undefined && !isPlaintext) return undefined;
    throw new QuorateError('usage', 'the Kubernetes namespace is missing', { hint: 'Give --kube-namespace NAME.' });
  }
  const result = v.safeParse(
    kubernetesSchema,
    omitUndefined({
      'context': context ?? (await readCurrentKubeContext(buildKubectlEnvironment(env), signal)),
      namespace,
      'selector': selector ?? CHART_SELECTOR,
      'server-name': isPlaintext ? undefined : readVaultVariable(env, 'TLS_SERVER_NAME'),
      'accept-plaintext': isPlaintext ? true : undefined,
    }),
  );
  if (!result.success) {
    const [issue] = result.issues;
    throw new QuorateError('usage', `the Kubernetes ${v.getDotPath(issue) ?? ''} is not valid`, {
      hint: `Expected: ${issue.message}.`,
    });
  }
  if ([namespace, context, selector].some((value) => value !== undefined && isTokenLike(value))) {
    throw new QuorateError('usage', 'the value of a Kubernetes option looks like a token, so it is not shown', {
      hint: 'If the value is a token, treat it as compromised: it is in your shell history.',
    });
  }
  return result.output;
}

/**
 * Checks that the cluster has no more members than there are pods, and warns about each pod that is currently unusable.
 * @throws QuorateError `cluster-mismatch`.
 */
export async function checkPodsIncludeAllClusterMembers(
  { output, signal }: CommandContext,
  pods: readonly Peer[],
  session: PeerSession,
  clusterId: string,
): Promise<void> {
  for (const pod of pods) {
    const result = await probePeerAddress(pod, session, clusterId, signal);
    if (!result.usable) output.warn(prefixWithPeerName(pod.name, result.why));
  }
  const { nodes } = await fetchClusterMembers(session, signal);
  if (nodes.length === 0 && (await session.peer.leader({ signal })).haEnabled) {
    output.warn('cannot check that every cluster member is one of the pods: this token may not list the members');
  }
  if (nodes.length <= pods.length) return;
  const isPod = (host: string): boolean => pods.some(({ name }) => name === host.split('.')[0]);
  const nonPodMembers = nodes.filter(
    ({ name, clusterAddress }) => !isPod(name) && !isPod(extractAddressHost(clusterAddress)),
  );
  const names = nonPodMembers.map(({ name }) => name).join(', ');
  throw new QuorateError('cluster-mismatch', `the cluster has more members than the StatefulSet has pods: ${names}`, {
    hint: `Scale the StatefulSet up, or remove stale members with ${getVaultCliName()} operator raft remove-peer. If members run elsewhere, give the address of every peer with --address.`,
  });
}
