import { access, constants } from 'node:fs/promises';
import { isIP } from 'node:net';
import { defined } from '../../core/defined.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { findingLines } from '../../cli/finding-lines.ts';
import type { Paint } from '../../cli/terminal/terminal.ts';
import type { ClusterConfig } from '../../config/config.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { fileError } from '../../core/files/file-faults.ts';
import { type Finding, hasFault, toFindingJson } from '../../core/finding.ts';
import { counted, hangingLines, wrapLines } from '../../core/layout.ts';
import { parseAddress } from '../../vault/address.ts';
import { openNamedLogs, STANDARD_INPUT } from '../../vault/audit/read.ts';
import { type Environment, readPathVariable } from '../../vault/environment.ts';
import type { PeerSettings } from '../../vault/settings.ts';
import { checkEdge } from '../check/check-edge.ts';
import type { ClientCertificate } from '../check/input.ts';
import type { Untested } from '../check/report.ts';
import { describeEdge } from '../edge.ts';
import { reach } from '../reach.ts';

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
      text: "test from a machine that is not a proxy, with an administrator's token; exits 5 on failure",
    },
    {
      command: 'quorate edge check --login cert,role=erin,certificate=erin.pem,key=erin.key --format json',
      text: 'log in for this check only, and print JSON',
    },
  ],
  async run(context, values) {
    const config = await context.config();
    // Through a forward proxy, the servers would see that proxy's address in place of this machine's.
    const choice = defined({ cluster: values.cluster, login: values.login, isDirect: true });
    const { name, config: described, peers, auth } = await context.cluster(choice);
    if (config?.edge[name] === undefined || described === undefined) {
      throw new QuorateError('cluster-unknown', `quorate.yaml has no edge section for cluster ${name}`, {
        hint: 'See quorate deploy haproxy, and docs/edge.md.',
      });
    }
    if (values.from !== undefined && isIP(values.from) === 0)
      throw new QuorateError('usage', '--from must be an IP address');
    const edge = describeEdge(config, name, described);
    const auditLogs = openNamedLogs(values['audit-log'] ?? [], context);
    for (const { name: file } of auditLogs) {
      if (file === STANDARD_INPUT) continue;
      await access(file, constants.R_OK).catch((error: unknown) => {
        throw fileError(file, error);
      });
    }
    const { session } = await context.atLeader(peers, (peer) => context.login(peer, auth));
    const { host, port } = parseAddress(session.peer.address);
    const frontend = await reach(host, port);
    const ownAddress = values.from ?? (frontend.taken ? frontend.from : undefined);
    if (ownAddress === undefined)
      throw new QuorateError('server-unreachable', `${session.peer.name} became unreachable`);
    const certificate =
      edge.clients === undefined ? undefined : chooseCertificate(context.env, described, session.peer.settings);
    // Not as a cluster's login, which sends more requests than are counted here.
    const here = session.at(session.peer);
    const { findings, untested, requests } = await context.output
      .progress('checking the edge', () =>
        checkEdge({ edge, peers, ownAddress, certificate, auditLogs, signal: context.signal, session: here }),
      )
      .finally(() => {
        here.close();
      });
    const { paint } = context.output;
    context.output.result({ cluster: name, findings: findings.map(toFindingJson), untested, requests }, () =>
      reportLines(name, findings, untested, paint),
    );
    return hasFault(findings) ? EXIT.unverified : EXIT.done;
  },
});

/** The variables come first, so that an administrator can log in with one certificate and test with a program's. */
function chooseCertificate(
  env: Environment,
  cluster: ClusterConfig,
  login: PeerSettings,
): ClientCertificate | undefined {
  const sources = [
    { clientCertificate: readPathVariable(env, 'CLIENT_CERT'), clientKey: readPathVariable(env, 'CLIENT_KEY') },
    { clientCertificate: cluster['client-certificate'], clientKey: cluster['client-key'] },
    login,
  ];
  const source = sources.find(({ clientCertificate, clientKey }) => (clientCertificate ?? clientKey) !== undefined);
  if (source === undefined) return undefined;
  const { clientCertificate, clientKey } = source;
  return { ...defined({ clientCertificate, clientKey }), isFromLogin: source === login };
}

function reportLines(
  cluster: string,
  findings: readonly Finding[],
  untested: readonly Untested[],
  paint: Paint,
): readonly string[] {
  // The JSON keeps the released warnings about skipped tests. Here they would appear twice.
  const shown = findings.filter(
    ({ severity, code }) => severity !== 'warning' || !untested.some((one) => one.code === code),
  );
  const count = (severity: Finding['severity']): number =>
    shown.filter((finding) => finding.severity === severity).length;
  const isBad = hasFault(findings);
  const counts = [
    `${count('ok')} passed`,
    `${count('error')} failed`,
    ...(count('warning') === 0 ? [] : [counted(count('warning'), 'warning', 'warnings')]),
    `${untested.length} untested`,
  ];
  const verdict = isBad ? `The edge of ${cluster} failed the check` : `No problem found in the edge of ${cluster}`;
  return [
    ...findingLines(shown, paint),
    '',
    'Not tested:',
    ...untested.flatMap(({ text, hint }) => hangingLines('  - ', hint === undefined ? text : `${text}. ${hint}`)),
    '',
    ...wrapLines(`${verdict}: ${counts.join(', ')}.`).map((line) => (isBad ? paint.bad(line) : paint.good(line))),
  ];
}
