import { defined } from '../../core/defined.ts';
import { ERROR_CODES, EXIT, QuorateError } from '../../core/errors.ts';
import { diagnoseCluster } from '../cluster/diagnosis.ts';
import { reportPlaintext } from '../preflight.ts';
import { diagnoseReplication } from '../cluster/replication.ts';
import { clockSkew, isOpen, isRemoved, type PeerSurvey, surveyPeers } from '../survey.ts';
import { named } from '../unseal/target.ts';
import { fittedTable, wrapLines } from '../../core/layout.ts';
import { clusterOptions, namespaceOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { namespaceSurveys } from './namespace-surveys.ts';

/** `quorate status`: what every peer says of itself, and of the namespaces in quorate.yaml; 3 while any is sealed. */
export const command = defineCommand({
  options: { ...clusterOptions, ...namespaceOption },
  examples: [
    { command: 'quorate status', text: 'all peers of the only cluster in quorate.yaml' },
    { command: 'quorate status --cluster prod-eu --format json', text: 'for scripts; exit 3 while any peer is sealed' },
  ],
  async run(context, values) {
    const cluster = await context.cluster(values);
    const { name, peers, config, namespace } = cluster;
    const surveys = await surveyPeers(peers, { signal: context.signal });
    refuseMisuse(surveys);
    const listed = (config?.namespaces ?? []).map(({ path }) => path);
    const wanted = namespace === undefined || listed.includes(namespace) ? listed : [...listed, namespace];
    const inner = await namespaceSurveys(context, cluster, wanted);
    const { paint } = context.output;
    const namespaces = inner.map((one) => ({ name: one.namespace, peers: one.surveys.map(toJson) }));
    const remarks = [
      ...diagnoseCluster(surveys, { isWhole: config?.peers.length === peers.length }),
      ...reportPlaintext(peers).map(({ code, message }) => ({ code, text: message })),
      ...(await diagnoseReplication(surveys, context.signal)),
    ];
    const result = {
      cluster: name,
      peers: surveys.map(toJson),
      ...(inner.length === 0 ? {} : { namespaces }),
      ...(remarks.length === 0 ? {} : { remarks }),
    };
    context.output.result(result, (width) => {
      const colour = (survey: PeerSurvey): string => {
        const word = stateWord(survey);
        if (isOpen(survey)) return paint.good(word);
        return survey.state === 'unreachable' ? paint.bad(word) : paint.warn(word);
      };
      const rows = surveys.map((survey) => [
        survey.peer.name,
        colour(survey),
        progressWord(survey),
        survey.seal?.type ?? '',
        survey.seal === undefined ? '' : `${survey.seal.flavour} ${survey.seal.version}`,
        survey.peer.address,
      ]);
      const innerRows = inner.flatMap((one) =>
        one.surveys.map((survey) => [
          one.namespace,
          survey.peer.name,
          colour(survey),
          progressWord(survey),
          survey.fault?.message ?? '',
        ]),
      );
      return [
        ...fittedTable(rows, ['peer', 'state', 'progress', 'seal', 'version', 'address'], width),
        ...faultLines(surveys),
        ...remarks.flatMap(({ text }) => ['', ...wrapLines(text)]),
        ...(innerRows.length === 0
          ? []
          : ['', ...fittedTable(innerRows, ['namespace', 'peer', 'state', 'progress', ''], width)]),
      ];
    });
    const all = [...surveys, ...inner.flatMap((one) => one.surveys)];
    const ready = all.every(isOpen);
    return ready ? EXIT.done : EXIT.sealed;
  },
});

/** A file that is not there, say, is no state of a server's. @throws QuorateError what all peers have in common. */
function refuseMisuse(surveys: readonly PeerSurvey[]): void {
  const [first] = surveys;
  const fault = first?.fault;
  if (fault === undefined || ERROR_CODES[fault.code] !== EXIT.usage) return;
  if (surveys.some((one) => one.fault?.code !== fault.code)) return;
  throw new QuorateError(fault.code, fault.message, defined({ hint: fault.hint }));
}

/** Why peers gave no answer, and what to do: equal advice once. */
function faultLines(surveys: readonly PeerSurvey[]): string[] {
  const faults = surveys.flatMap(({ peer, fault }) => (fault === undefined ? [] : [{ peer, fault }]));
  if (faults.length === 0) return [];
  const hints = new Set(faults.flatMap(({ fault }) => fault.hint ?? []));
  return [
    '',
    ...faults.flatMap(({ peer, fault }) => wrapLines(named(peer.name, fault.message))),
    ...[...hints].flatMap((hint) => wrapLines(hint, 80, '  ')),
  ];
}

function progressWord({ seal }: PeerSurvey): string {
  return seal === undefined ? '' : `${seal.progress}/${seal.threshold} of ${seal.shares}`;
}

function stateWord(survey: PeerSurvey): string {
  const { state, seal } = survey;
  if (isRemoved(survey)) return 'removed';
  return seal?.migration === true ? `${state}, migrating` : state;
}

function toJson({ peer, state, seal, health, leader, fault }: PeerSurvey): Record<string, unknown> {
  return {
    name: peer.name,
    address: peer.address,
    state,
    ...(peer.certificate === undefined ? {} : { certificate: `sha256:${peer.certificate}` }),
    ...defined({ seal }),
    ...defined({ clockSkewMilliseconds: clockSkew(health) }),
    ...defined({ leader, fault }),
  };
}
