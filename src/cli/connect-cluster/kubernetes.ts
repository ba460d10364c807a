import type { AuthSettings } from '../../config/auth-methods.ts';
import type { PeerConfig } from '../../config/config.ts';
import type { KubernetesConfig } from '../../config/kubernetes.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { buildProgramEnvironment } from '../../core/programs/program-environment.ts';
import { Kubectl } from '../../vault/kubernetes/kubectl.ts';
import { discoverPods, type PodPeer } from '../../vault/kubernetes/pods.ts';
import type { Environment } from '../../core/programs/run.ts';

/** Credential plugins need arbitrary variables, so kubectl gets all but those with which quorate logs in. */
export function buildKubectlEnvironment(env: Environment, auths: readonly AuthSettings[] = []): Record<string, string> {
  const variables = auths.flatMap((auth) => (auth.method === 'jwt' ? (auth.variable ?? []) : []));
  return buildProgramEnvironment(env, new Set(variables));
}

/** Asks Kubernetes for the peers of a cluster. @throws QuorateError as `discoverPods`. */
export async function listPodPeers(
  config: KubernetesConfig,
  env: Environment,
  auths: readonly AuthSettings[],
  signal: AbortSignal | undefined,
): Promise<(PeerConfig & PodPeer)[]> {
  const pods = await discoverPods(new Kubectl(config, buildKubectlEnvironment(env, auths)), config, signal);
  return pods.map((pod) => ({ ...pod, ...omitUndefined({ 'server-name': config['server-name'] }) }));
}
