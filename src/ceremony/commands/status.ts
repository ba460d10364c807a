import { omitUndefined } from '../../core/omit-undefined.ts';
import { ERROR_CODES, EXIT, QuorateError } from '../../core/errors.ts';
import { diagnoseCluster } from '../cluster/diagnose-cluster.ts';
import { warnOfPodsWithoutTls } from '../preflight/common-checks.ts';
import { diagnoseReplication } from '../cluster/replication.ts';
import {
  computeClockSkewMs,
  isPeerUnsealed,
  isRemovedFromRaft,
  type PeerStatus,
  fetchPeerStatuses,
} from '../cluster/peer-status.ts';
import { prefixWithPeerName } from '../unseal/peer-unseal-state.ts';
import { formatTableToWidth, wrapLines } from '../../core/text-layout.ts';
import { clusterOptions, namespaceOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { fetchNamespaceSealStatuses } from './namespace-seal-status.ts';

/**
 * `quorate status`: shows the state of every peer and of the namespaces in quorate.yaml. Exits 3 unless all are
 * unsealed.
 */
export const command = defineCommand({
  options: { ...clusterOptions, ...namespaceOption },
  examples: [
    { command: 'quorate status', text: 'all peers of the only cluster in quorate.yaml' },
    { command: 'quorate status --cluster prod-eu --format json', text: 'for scripts; exit 3 while any peer is sealed' },
  ],
  async run(context, values) {
    const cluster = await context.cluster(values);
    const { name, peers, config, namespace } = cluster;
    const surveys = await fetchPeerStatuses(peers, { signal: context.signal });
    assertNoUsageError(surveys);
    const listed = (config?.namespaces ?? []).map(({ path }) => path);
    const wanted = namespace === undefined || listed.includes(namespace) ? listed : [...listed, namespace];
    const inner = await fetchNamespaceSealStatuses(context, cluster, wanted);
    const { paint } = context.output;
    const namespaces = inner.map((one) => ({ name: one.namespace, peers: one.surveys.map(toJson) }));
    const remarks = [
      ...diagnoseCluster(surveys, { isWhole: config?.peers.length === peers.length }),
      ...warnOfPodsWithoutTls(peers).map(({ code, message }) => ({ code, text: message })),
      ...(await diagnoseReplication(surveys, context.signal)),
    ];
    const result = {
      cluster: name,
      peers: surveys.map(toJson),
      ...(inner.length === 0 ? {} : { namespaces }),
      ...(remarks.length === 0 ? {} : { remarks }),
    };
    context.output.result(result, (width) => {
      const colour = (survey: PeerStatus): string => {
        const word = formatPeerState(survey);
        if (isPeerUnsealed(survey)) return paint.good(word);
        return survey.state === 'unreachable' ? paint.bad(word) : paint.warn(word);
      };
      const rows = surveys.map((survey) => [
        survey.peer.name,
        colour(survey),
        formatUnsealProgress(survey),
        survey.seal?.type ?? '',
        survey.seal === undefined ? '' : `${survey.seal.flavour} ${survey.seal.version}`,
        survey.peer.address,
      ]);
      const innerRows = inner.flatMap((one) =>
        one.surveys.map((survey) => [
          one.namespace,
          survey.peer.name,
          colour(survey),
          formatUnsealProgress(survey),
          survey.fault?.message ?? '',
        ]),
      );
      return [
        ...formatTableToWidth(rows, ['peer', 'state', 'progress', 'seal', 'version', 'address'], width),
        ...formatPeerErrors(surveys),
        ...remarks.flatMap(({ text }) => ['', ...wrapLines(text)]),
        ...(innerRows.length === 0
          ? []
          : ['', ...formatTableToWidth(innerRows, ['namespace', 'peer', 'state', 'progress', ''], width)]),
      ];
    });
    const all = [...surveys, ...inner.flatMap((one) => one.surveys)];
    const ready = all.every(isPeerUnsealed);
    return ready ? EXIT.done : EXIT.sealed;
  },
});

/**
 * Keeps a local error, such as a missing file, from being shown as a server state.
 * @throws QuorateError the usage error, if all peers failed with the same one.
 */
function assertNoUsageError(surveys: readonly PeerStatus[]): void {
  const [first] = surveys;
  const fault = first?.fault;
  if (fault === undefined || ERROR_CODES[fault.code] !== EXIT.usage) return;
  if (surveys.some((one) => one.fault?.code !== fault.code)) return;
  throw new QuorateError(fault.code, fault.message, omitUndefined({ hint: fault.hint }));
}

/** Formats the errors of unresponsive peers, followed by each distinct hint once. */
function formatPeerErrors(surveys: readonly PeerStatus[]): string[] {
  const faults = surveys.flatMap(({ peer, fault }) => (fault === undefined ? [] : [{ peer, fault }]));
  if (faults.length === 0) return [];
  const hints = new Set(faults.flatMap(({ fault }) => fault.hint ?? []));
  return [
    '',
    ...faults.flatMap(({ peer, fault }) => wrapLines(prefixWithPeerName(peer.name, fault.message))),
    ...[...hints].flatMap((hint) => wrapLines(hint, 80, '  ')),
  ];
}

function formatUnsealProgress({ seal }: PeerStatus): string {
  return seal === undefined ? '' : `${seal.progress}/${seal.threshold} of ${seal.shares}`;
}

function formatPeerState(survey: PeerStatus): string {
  const { state, seal } = survey;
  if (isRemovedFromRaft(survey)) return 'removed';
  return seal?.migration === true ? `${state}, migrating` : state;
}

function toJson({ peer, state, seal, health, leader, fault }: PeerStatus): Record<string, unknown> {
  return {
    name: peer.name,
    address: peer.address,
    state,
    ...(peer.certificate === undefined ? {} : { certificate: `sha256:${peer.certificate}` }),
    ...omitUndefined({ seal }),
    ...omitUndefined({ clockSkewMilliseconds: computeClockSkewMs(health) }),
    ...omitUndefined({ leader, fault }),
  };
}
