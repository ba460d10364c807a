import * as v from 'valibot';
import type { KubernetesConfig } from '../../config/kubernetes.ts';
import { QuorateError } from '../../core/errors.ts';
import type { PodSettings } from '../cluster/peer-settings.ts';
import type { Kubectl } from './kubectl.ts';

const DEFAULT_PORT = 8200;

const objectName = v.pipe(v.string(), v.regex(/^[a-z0-9][a-z0-9.-]*$/));
const owner = v.object({ kind: v.string(), name: v.string() });
const podSchema = v.object({
  kind: v.literal('Pod'),
  metadata: v.object({ name: objectName, ownerReferences: v.optional(v.array(owner), []) }),
  status: v.optional(v.object({ podIP: v.optional(v.pipe(v.string(), v.ip())) }), {}),
});
const container = v.object({
  ports: v.optional(v.array(v.object({ name: v.optional(v.string()), containerPort: v.number() })), []),
});
const statefulSetSchema = v.object({
  kind: v.literal('StatefulSet'),
  metadata: v.object({ name: objectName }),
  spec: v.object({
    replicas: v.number(),
    ordinals: v.optional(v.object({ start: v.optional(v.number(), 0) }), {}),
    serviceName: v.optional(v.string(), ''),
    template: v.object({ spec: v.object({ containers: v.array(container) }) }),
  }),
});
const listSchema = v.object({ items: v.array(v.variant('kind', [podSchema, statefulSetSchema])) });

type Pod = v.InferOutput<typeof podSchema>;
type StatefulSet = v.InferOutput<typeof statefulSetSchema>;

export interface PodPeer {
  readonly name: string;
  /** The pod's URL inside Kubernetes. It names the peer in records; quorate never resolves it. */
  readonly address: string;
  readonly pod: PodSettings;
}

/**
 * Lists every replica of the StatefulSet that the selector leads to, so that a missing pod is still a peer.
 * @throws QuorateError `cluster-unknown` unless the selector leads to exactly one StatefulSet; as `Kubectl.get`.
 */
export async function discoverPods(
  kubectl: Kubectl,
  config: KubernetesConfig,
  signal?: AbortSignal,
): Promise<readonly PodPeer[]> {
  const args = ['pods,statefulsets', `--selector=${config.selector}`];
  const { items } = parseObject(listSchema, await kubectl.get(args, 'list the pods', signal));
  // Backup jobs often carry the release's labels. They come and go, and must not block an unseal.
  const pods = items.filter((item) => item.kind === 'Pod').filter((pod) => findOwner(pod, 'Job') === undefined);
  const matched = items.filter((item) => item.kind === 'StatefulSet');
  const name = chooseStatefulSet(kubectl, config.selector, pods, matched);
  const { spec } =
    matched[0] ??
    parseObject(statefulSetSchema, await kubectl.get([`statefulset/${name}`], `read the StatefulSet ${name}`, signal));
  const replicas = Array.from({ length: spec.replicas }, (_, index) => `${name}-${spec.ordinals.start + index}`);
  const names = [...new Set([...replicas, ...pods.map(({ metadata }) => metadata.name)])];
  if (names.length === 0) {
    throw new QuorateError('not-ready', `the StatefulSet ${name} is scaled to 0 replicas`, {
      hint: `Scale it up: ${kubectl.formatCommand(`scale statefulset ${name} --replicas NUMBER`)}`,
    });
  }
  const scheme = config['accept-plaintext'] === true ? 'http' : 'https';
  const port = config.port ?? findApiPort(spec);
  return names
    .toSorted((one, other) => one.localeCompare(other, 'en', { numeric: true }))
    .map((pod) => {
      const host = spec.serviceName === '' ? pod : `${pod}.${spec.serviceName}`;
      const inNamespace = `${host}.${kubectl.namespace}`;
      const dnsNames = [host, inNamespace, `${inNamespace}.svc`, `${inNamespace}.svc.cluster.local`];
      return { name: pod, address: `${scheme}://${host}:${port}`, pod: { kubectl, name: pod, dnsNames } };
    });
}

/** Reads a pod's current IP address. @throws QuorateError `server-unreachable`; as `Kubectl.get`. */
export async function readPodIp({ kubectl, name }: PodSettings, signal?: AbortSignal): Promise<string> {
  const { status } = parseObject(podSchema, await kubectl.get([`pod/${name}`], `read the pod ${name}`, signal));
  if (status.podIP !== undefined) return status.podIP;
  throw new QuorateError('server-unreachable', `the pod ${name} has no IP address`, {
    hint: `Wait until the pod runs: ${kubectl.formatCommand(`describe pod ${name}`)}`,
  });
}

const findOwner = ({ metadata }: Pod, kind: string): string | undefined =>
  metadata.ownerReferences.find((one) => one.kind === kind)?.name;

function chooseStatefulSet(
  kubectl: Kubectl,
  selector: string,
  pods: readonly Pod[],
  matched: readonly StatefulSet[],
): string {
  const createSelectorError = (problem: string, fix: string): QuorateError =>
    new QuorateError('cluster-unknown', `the selector ${selector} ${problem}`, {
      hint: `${fix} To see the labels: ${kubectl.formatCommand('get pods --show-labels')}`,
    });
  const foreignPods = pods
    .filter((pod) => findOwner(pod, 'StatefulSet') === undefined)
    .map(({ metadata }) => metadata.name);
  if (foreignPods.length > 0) {
    throw createSelectorError(
      `matches pods that are not servers of a StatefulSet: ${foreignPods.join(', ')}`,
      "Exclude the agent injector and the CSI provider from the selector: the Helm charts' servers have app.kubernetes.io/name=vault or app.kubernetes.io/name=openbao.",
    );
  }
  const owners = pods.flatMap((pod) => findOwner(pod, 'StatefulSet') ?? []);
  const names = [...new Set([...owners, ...matched.map(({ metadata }) => metadata.name)])];
  const [name] = names;
  if (name === undefined) {
    throw createSelectorError(
      `matches no pod in the namespace ${kubectl.namespace} of the context ${kubectl.context}`,
      'Correct the context, the namespace or the selector.',
    );
  }
  if (names.length === 1) return name;
  throw createSelectorError(
    `matches several StatefulSets: ${names.join(', ')}`,
    'Select one Helm release: add app.kubernetes.io/instance=RELEASE to the selector.',
  );
}

/** The Helm charts name the API port after its scheme. A sidecar may use the same names, so 8200 wins. */
function findApiPort({ template }: StatefulSet['spec']): number {
  const ports = template.spec.containers.flatMap((one) => one.ports);
  if (ports.some(({ containerPort }) => containerPort === DEFAULT_PORT)) return DEFAULT_PORT;
  const [server] = template.spec.containers;
  return server?.ports.find(({ name }) => name === 'https' || name === 'http')?.containerPort ?? DEFAULT_PORT;
}

/** Valibot's issues are not passed on: they quote the object, and a pod's variables can be secrets. */
function parseObject<Schema extends v.GenericSchema>(schema: Schema, value: unknown): v.InferOutput<Schema> {
  const result = v.safeParse(schema, value);
  if (result.success) return result.output;
  throw new QuorateError('program-failed', 'kubectl printed an object that is not a pod or a StatefulSet', {
    hint: 'Check that the kubectl on PATH is the Kubernetes CLI and not another program.',
  });
}
