import type { StatefulSet } from 'kubernetes-types/apps/v1.d.ts';
import type {
  ConfigMap,
  Container,
  EnvVar,
  Namespace,
  Probe,
  Service,
  ServiceAccount,
} from 'kubernetes-types/core/v1.d.ts';
import type { NetworkPolicy, NetworkPolicyPeer } from 'kubernetes-types/networking/v1.d.ts';
import type { PodDisruptionBudget } from 'kubernetes-types/policy/v1.d.ts';
import {
  type MpcNodeDeployment,
  buildMpcNodeEnvironmentVariables,
  NODE_TLS_FOLDER,
  buildBootTlsArguments,
} from './mpc-node-environment-variables.ts';

export interface KubernetesOptions extends NodeNetworkOptions {
  /** An image that holds quorate and the node's program. */
  readonly image: string;
  /** The role of the server's Kubernetes auth, and the audience that it wants. */
  readonly login: { readonly mount: string; readonly role: string; readonly audience: string };
  /** The server's certificate authority, in PEM. */
  readonly ca: string;
  /** Whether the pod only waits for what people run in it, as before there is a first epoch. */
  readonly maintenance: boolean;
  /** Whether Kubernetes asks the port whether the program is there. */
  readonly probes: boolean;
  /** What the pod may take of the machine's memory, as Kubernetes writes it: `1Gi`. */
  readonly memory: string;
}

export type KubernetesManifest =
  | Namespace
  | ServiceAccount
  | ConfigMap
  | Service
  | StatefulSet
  | PodDisruptionBudget
  | NetworkPolicy;

const PROBE_INTERVAL_SECONDS = 10;
const CONTAINER_UID = 10_001;
const [HOME, TOKENS, CA] = ['/var/lib/quorate', '/run/quorate-login', '/etc/quorate'];

/**
 * One node in a namespace of its own: it reaches its server, names, and the other nodes; nobody but those reaches it.
 * It logs in by its service account, with a token that is made for the server alone; there is no secret to store.
 */
export function buildMpcNodeKubernetesManifests(
  deployment: MpcNodeDeployment,
  others: readonly MpcNodeDeployment[],
  options: KubernetesOptions,
): readonly KubernetesManifest[] {
  const namespace = getNodeNamespace(deployment);
  const labels = { 'app.kubernetes.io/name': RESOURCE_NAME, 'app.kubernetes.io/instance': namespace };
  const metadata = { name: RESOURCE_NAME, namespace, labels };
  return [
    {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: namespace, labels: { ...labels, 'pod-security.kubernetes.io/enforce': 'restricted' } },
    },
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata, automountServiceAccountToken: false },
    { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { 'ca.pem': options.ca } },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata,
      // Nodes find each other before they are ready: often that is what they need each other for.
      spec: {
        clusterIP: 'None',
        publishNotReadyAddresses: true,
        selector: labels,
        ports: [{ name: 'mpc', port: options.port }],
      },
    },
    statefulSet(deployment, options, metadata),
    {
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata,
      // Kubernetes sees one node, and knows nothing of the others that are needed beside it: people say when it may go.
      spec: { maxUnavailable: 0, unhealthyPodEvictionPolicy: 'AlwaysAllow', selector: { matchLabels: labels } },
    },
    ...networkPolicies(others, options, metadata),
  ];
}

/** It listens only once its server has let it boot, for which it waits so long; from then on it is to answer. */
function buildProbes({
  wait,
}: MpcNodeDeployment): Readonly<Record<`${'startup' | 'readiness' | 'liveness'}Probe`, Probe>> {
  const probe = { tcpSocket: { port: 'mpc' }, periodSeconds: PROBE_INTERVAL_SECONDS, timeoutSeconds: 5 };
  return {
    startupProbe: { ...probe, failureThreshold: Math.ceil((wait + 60) / PROBE_INTERVAL_SECONDS) },
    readinessProbe: probe,
    livenessProbe: { ...probe, failureThreshold: 6 },
  };
}

function statefulSet(
  deployment: MpcNodeDeployment,
  options: KubernetesOptions,
  metadata: ResourceMetadata,
): StatefulSet {
  const { wallet, wait, program } = deployment;
  const { image, port, login, maintenance, probes, memory } = options;
  const waiting = ['--wait', wait.toString(), ...buildBootTlsArguments(deployment)];
  const boot = ['quorate', 'node', 'boot', wallet, ...waiting, '--exec', '--', ...program];
  const matchLabels = { ...metadata.labels };
  const environment = {
    ...buildMpcNodeEnvironmentVariables(deployment),
    QUORATE_NODE_HOME: HOME,
    QUORATE_LOGIN: `kubernetes,mount=${login.mount},role=${login.role},file=${TOKENS}/token`,
    BAO_CACERT: `${CA}/ca.pem`,
  };
  const env = Object.entries(environment).map(([name, value]): EnvVar => ({ name, value }));
  const withTls = deployment.tlsRoots !== undefined && !maintenance;
  const tlsMount = { name: 'tls', mountPath: NODE_TLS_FOLDER };
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata,
    spec: {
      // A node is one: two with the same share would sign the same things twice.
      replicas: 1,
      serviceName: RESOURCE_NAME,
      selector: { matchLabels },
      template: {
        metadata: { labels: matchLabels },
        spec: {
          serviceAccountName: RESOURCE_NAME,
          automountServiceAccountToken: false,
          enableServiceLinks: false,
          securityContext: {
            runAsNonRoot: true,
            runAsUser: CONTAINER_UID,
            runAsGroup: CONTAINER_UID,
            fsGroup: CONTAINER_UID,
            fsGroupChangePolicy: 'OnRootMismatch',
            seccompProfile: { type: 'RuntimeDefault' },
          },
          containers: [
            {
              name: 'node',
              image,
              command: maintenance ? ['sleep', 'infinity'] : boot,
              env,
              ports: [{ name: 'mpc', containerPort: port }],
              ...(probes && !maintenance ? buildProbes(deployment) : {}),
              // No limit of processors: a node that is held up holds up all the others.
              resources: { requests: { cpu: '100m', memory }, limits: { memory } },
              securityContext: CONTAINER_SECURITY_CONTEXT,
              volumeMounts: [
                { name: 'home', mountPath: HOME },
                ...(withTls ? [tlsMount] : []),
                { name: 'memory', mountPath: '/dev/shm' },
                { name: 'login', mountPath: TOKENS, readOnly: true },
                { name: 'ca', mountPath: CA, readOnly: true },
              ],
            },
            ...(withTls
              ? [buildRenewalContainer(wallet, image, env, [{ name: 'home', mountPath: HOME }, tlsMount])]
              : []),
          ],
          volumes: [
            { name: 'memory', emptyDir: { medium: 'Memory', sizeLimit: '16Mi' } },
            ...(withTls ? [{ name: 'tls', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } }] : []),
            {
              name: 'login',
              projected: {
                sources: [{ serviceAccountToken: { path: 'token', audience: login.audience, expirationSeconds: 600 } }],
              },
            },
            { name: 'ca', configMap: { name: RESOURCE_NAME } },
          ],
        },
      },
      volumeClaimTemplates: [
        {
          apiVersion: 'v1',
          kind: 'PersistentVolumeClaim',
          metadata: { name: 'home' },
          spec: { accessModes: ['ReadWriteOncePod'], resources: { requests: { storage: '64Mi' } } },
        },
      ],
    },
  };
}

const CONTAINER_SECURITY_CONTEXT = {
  allowPrivilegeEscalation: false,
  readOnlyRootFilesystem: true,
  capabilities: { drop: ['ALL'] },
};

/** Renews the certificate every six hours of its day; when that fails, a quarter of an hour later. */
function buildRenewalContainer(
  wallet: string,
  image: string,
  env: EnvVar[],
  volumeMounts: Container['volumeMounts'],
): Container {
  const renew = `quorate node tls ${wallet} --output ${NODE_TLS_FOLDER}`;
  return {
    name: 'tls',
    image,
    command: [
      'sh',
      '-c',
      `trap exit TERM; while sleep 21600 & wait $!; do until ${renew}; do sleep 900 & wait $!; done; done`,
    ],
    env,
    resources: { requests: { cpu: '10m', memory: '128Mi' }, limits: { memory: '128Mi' } },
    securityContext: CONTAINER_SECURITY_CONTEXT,
    ...(volumeMounts === undefined ? {} : { volumeMounts }),
  };
}

/** Whom a node talks to. */
interface NodeNetworkOptions {
  /** What the program's protocol speaks on, between the nodes. */
  readonly port: number;
  /** Where the peers of the node's cluster are: networks, and ports. */
  readonly server: { readonly networks: readonly string[]; readonly ports: readonly number[] };
  /** Where nodes are that run in another Kubernetes cluster, or in none; all others are namespaces of the same. */
  readonly elsewhere: ReadonlyMap<string, readonly string[]>;
  /** Where names are resolved, besides the cluster's own DNS. */
  readonly dns: readonly string[];
}

/** What all objects of a node are called, in its namespace. */
const RESOURCE_NAME = 'quorate-node';
/** Where NodeLocal DNSCache listens on each machine, unless it is told otherwise. */
const NODE_LOCAL_DNS = '169.254.20.10/32';

/** The namespace that a node has to itself. */
const getNodeNamespace = ({ wallet, node }: MpcNodeDeployment): string => `${wallet}-${node}`;

/** Under which the other nodes of the same Kubernetes cluster reach it. */
export const getPodHostName = (deployment: MpcNodeDeployment): string =>
  `${RESOURCE_NAME}-0.${RESOURCE_NAME}.${getNodeNamespace(deployment)}`;

interface ResourceMetadata {
  readonly name: string;
  readonly namespace: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Nothing for any pod of the namespace; for the node its server, names, and the other nodes. */
function networkPolicies(
  others: readonly MpcNodeDeployment[],
  { port, server, elsewhere, dns }: NodeNetworkOptions,
  metadata: ResourceMetadata,
): readonly NetworkPolicy[] {
  const peers = others.flatMap((other): NetworkPolicyPeer[] => {
    const networks = elsewhere.get(other.node);
    return networks === undefined ? [buildPodPeer(other)] : blocks(networks);
  });
  const tcp = (number: number): { protocol: string; port: number } => ({ protocol: 'TCP', port: number });
  const kind = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' } as const;
  return [
    {
      ...kind,
      metadata: { ...metadata, name: `${RESOURCE_NAME}-nothing` },
      spec: { podSelector: {}, policyTypes: ['Ingress', 'Egress'] },
    },
    {
      ...kind,
      metadata,
      spec: {
        podSelector: { matchLabels: { ...metadata.labels } },
        policyTypes: ['Ingress', 'Egress'],
        ingress: [{ from: peers, ports: [tcp(port)] }],
        egress: [
          { to: blocks(server.networks), ports: server.ports.map(tcp) },
          { to: peers, ports: [tcp(port)] },
          {
            to: [
              {
                namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': 'kube-system' } },
                podSelector: { matchLabels: { 'k8s-app': 'kube-dns' } },
              },
              ...blocks([NODE_LOCAL_DNS, ...dns]),
            ],
            ports: [{ protocol: 'UDP', port: 53 }, tcp(53)],
          },
        ],
      },
    },
  ];
}

function buildPodPeer(other: MpcNodeDeployment): NetworkPolicyPeer {
  const namespace = getNodeNamespace(other);
  return {
    namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': namespace } },
    podSelector: { matchLabels: { 'app.kubernetes.io/name': RESOURCE_NAME, 'app.kubernetes.io/instance': namespace } },
  };
}

function blocks(networks: readonly string[]): NetworkPolicyPeer[] {
  return networks.map((cidr) => ({ ipBlock: { cidr } }));
}
