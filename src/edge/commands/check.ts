import { access, constants } from 'node:fs/promises';
import { isIP } from 'node:net';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { renderFindings } from '../../cli/render-findings.ts';
import type { TextColours } from '../../cli/terminal/terminal.ts';
import type { ClusterConfig } from '../../config/config.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { type Finding, hasErrorFinding, toFindingJson } from '../../core/diagnostic-finding.ts';
import { formatCount, wrapWithHangingIndent, wrapLines } from '../../core/text-layout.ts';
import { parseServerAddress } from '../../vault/http/address.ts';
import { openAuditLogsFromArguments, STDIN_LOG_NAME } from '../../vault/audit/read.ts';
import { readVaultPathVariable } from '../../vault/cluster/environment-variables.ts';
import type { PeerSettings } from '../../vault/cluster/peer-settings.ts';
import { checkEdgeProxy } from '../haproxy-checks/run-proxy-checks.ts';
import type { ClientCertificate } from '../haproxy-checks/proxy-check-context.ts';
import type { UntestedProxyFeature } from '../haproxy-checks/report.ts';
import { resolveEdgeProxyTopology } from '../proxy-topology.ts';
import { probeTcpPort } from '../connection-probes.ts';
import type { Environment } from '../../core/programs/run.ts';

/** `quorate edge check`: tests a cluster's edge from this machine, and lists the aspects it could not test. */
export const command = defineCommand({
  options: {
    'cluster': clusterOptions.cluster,
    'from': { value: 'ADDRESS', description: "this machine's IP address as the proxies see it, if it is behind NAT" },
    'audit-log': {
      value: 'FILE',
      repeat: true,
      description: "a peer's audit log, to check the client address it records; can be repeated",
    },
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate edge check',
      text: 'run as an administrator, not on a proxy; exits 5 on failure',
    },
    {
      command: 'quorate edge check --login cert,role=erin,certificate=erin.pem,key=erin.key',
      text: 'log in with a certificate for this check only',
    },
  ],
  async run(context, values) {
    const config = await context.config();
    // Through a forward proxy, the servers would see that proxy's address in place of this machine's.
    const selection = omitUndefined({ cluster: values.cluster, login: values.login, isDirect: true });
    const { name, config: clusterConfig, peers, auth } = await context.cluster(selection);
    if (config?.edge[name] === undefined || clusterConfig === undefined) {
      throw new QuorateError('cluster-unknown', `quorate.yaml has no edge (proxy) section for cluster ${name}`, {
        hint: 'See quorate deploy haproxy, and docs/edge.md.',
      });
    }
    if (values.from !== undefined && isIP(values.from) === 0)
      throw new QuorateError('usage', '--from must be an IP address');
    const edge = resolveEdgeProxyTopology(config, name, clusterConfig);
    const auditLogs = openAuditLogsFromArguments(values['audit-log'] ?? [], context);
    for (const { name: file } of auditLogs) {
      if (file === STDIN_LOG_NAME) continue;
      await access(file, constants.R_OK).catch((error: unknown) => {
        throw toFileError(file, error);
      });
    }
    const { session } = await context.atLeader(peers, (peer) => context.login(peer, auth));
    const { host, port } = parseServerAddress(session.peer.address);
    const frontend = await probeTcpPort(host, port);
    const ownAddress = values.from ?? (frontend.taken ? frontend.from : undefined);
    if (ownAddress === undefined)
      throw new QuorateError('server-unreachable', `${session.peer.name} became unreachable`);
    const certificate =
      edge.clients === undefined ? undefined : chooseCertificate(context.env, clusterConfig, session.peer.settings);
    // Use a single-peer session: a cluster session sends extra requests that would not be counted.
    const peerSession = session.at(session.peer);
    const { findings, untested, requests } = await context.output
      .progress('checking the HAProxy edge', () =>
        checkEdgeProxy({
          edge,
          peers,
          ownAddress,
          certificate,
          auditLogs,
          signal: context.signal,
          session: peerSession,
        }),
      )
      .finally(() => {
        peerSession.close();
      });
    const { paint } = context.output;
    context.output.result({ cluster: name, findings: findings.map(toFindingJson), untested, requests }, () =>
      reportLines(name, findings, untested, paint),
    );
    return hasErrorFinding(findings) ? EXIT.unverified : EXIT.done;
  },
});

/**
 * Chooses the client certificate. Environment variables take precedence, so that an administrator can log in with one
 * certificate and test with a program's.
 */
function chooseCertificate(
  env: Environment,
  cluster: ClusterConfig,
  login: PeerSettings,
): ClientCertificate | undefined {
  const sources = [
    {
      clientCertificate: readVaultPathVariable(env, 'CLIENT_CERT'),
      clientKey: readVaultPathVariable(env, 'CLIENT_KEY'),
    },
    { clientCertificate: cluster['client-certificate'], clientKey: cluster['client-key'] },
    login,
  ];
  const source = sources.find(({ clientCertificate, clientKey }) => (clientCertificate ?? clientKey) !== undefined);
  if (source === undefined) return undefined;
  const { clientCertificate, clientKey } = source;
  return { ...omitUndefined({ clientCertificate, clientKey }), isFromLogin: source === login };
}

function reportLines(
  cluster: string,
  findings: readonly Finding[],
  untested: readonly UntestedProxyFeature[],
  paint: TextColours,
): readonly string[] {
  // The JSON keeps the released warnings about skipped tests. Here they would appear twice.
  const visibleFindings = findings.filter(
    ({ severity, code }) => severity !== 'warning' || !untested.some((one) => one.code === code),
  );
  const count = (severity: Finding['severity']): number =>
    visibleFindings.filter((finding) => finding.severity === severity).length;
  const hasErrors = hasErrorFinding(findings);
  const counts = [
    `${count('ok')} passed`,
    `${count('error')} failed`,
    ...(count('warning') === 0 ? [] : [formatCount(count('warning'), 'warning', 'warnings')]),
    `${untested.length} untested`,
  ];
  const verdict = hasErrors
    ? `The edge proxy of ${cluster} failed the check`
    : `No problem found in the edge proxy of ${cluster}`;
  return [
    ...renderFindings(visibleFindings, paint),
    '',
    'Not tested:',
    ...untested.flatMap(({ text, hint }) =>
      wrapWithHangingIndent('  - ', hint === undefined ? text : `${text}. ${hint}`),
    ),
    '',
    ...wrapLines(`${verdict}: ${counts.join(', ')}.`).map((line) => (hasErrors ? paint.bad(line) : paint.good(line))),
  ];
}
