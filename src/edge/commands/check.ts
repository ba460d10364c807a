import { access, constants } from 'node:fs/promises';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { defined } from '../../core/defined.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { findingLines } from '../../cli/finding-lines.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { fileError } from '../../core/files/file-faults.ts';
import { linesOf } from '../../core/files/lines.ts';
import { hasFault } from '../../core/finding.ts';
import { parseAddress } from '../../vault/address.ts';
import { describeEdge } from '../edge.ts';
import { examineEdge } from '../examine.ts';
import { reach } from '../reach.ts';

/** `quorate edge check`: whether the edge of a cluster does what it should, as seen from here; 5 when it does not. */
export const command = defineCommand({
  options: {
    'cluster': clusterOptions.cluster,
    'from': { value: 'ADDRESS', description: 'what the proxies see this machine come from, where NAT is between' },
    'audit-log': {
      value: 'FILE',
      repeat: true,
      description: 'the audit log of a peer, to see which address it names; may be given several times',
    },
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate edge check',
      text: "from a machine that is no proxy, with an administrator's token; exit 5 when something is wrong",
    },
    {
      command: 'quorate edge check --login cert,role=erin,certificate=erin.pem,key=erin.key --format json',
      text: 'with a login that ends with it, for scripts',
    },
  ],
  async run(context, values) {
    const config = await context.config();
    // Through a forward proxy, the servers would see that proxy's address in place of this machine's.
    const choice = defined({ cluster: values.cluster, login: values.login, isDirect: true });
    const { name, config: described, peers, auth } = await context.cluster(choice);
    if (config?.edge[name] === undefined || described === undefined) {
      throw new QuorateError('cluster-unknown', `quorate.yaml describes no edge of ${name}`, {
        hint: 'See quorate deploy haproxy, and docs/edge.md.',
      });
    }
    if (values.from !== undefined && isIP(values.from) === 0)
      throw new QuorateError('usage', '--from wants an IP address');
    const edge = describeEdge(config, name, described);
    const files = (values['audit-log'] ?? []).map((file) => resolve(context.cwd, file));
    for (const file of files) {
      await access(file, constants.R_OK).catch((error: unknown) => {
        throw fileError(file, error);
      });
    }
    const auditLogs = files.map((file) => () => linesOf(file));
    const { session } = await context.atLeader(peers, (peer) => context.login(peer, auth));
    const { host, port } = parseAddress(session.peer.address);
    const door = await reach(host, port);
    const ownAddress = values.from ?? (door.taken ? door.from : undefined);
    if (ownAddress === undefined) throw new QuorateError('server-unreachable', `${session.peer.name} is gone again`);
    // Not as a cluster's login, which sends more requests than are counted here.
    const here = session.at(session.peer);
    const { findings, requests } = await context.output
      .progress('looking at the edge', () =>
        examineEdge({ edge, peers, ownAddress, auditLogs, signal: context.signal, session: here }),
      )
      .finally(() => {
        here.close();
      });
    const isBad = hasFault(findings);
    const { paint } = context.output;
    context.output.result({ cluster: name, findings, requests }, () => [
      ...findingLines(findings, paint),
      '',
      isBad
        ? paint.bad(`The edge of ${name} does not hold.`)
        : paint.good(`The edge of ${name} holds, seen from here.`),
    ]);
    return isBad ? EXIT.unverified : EXIT.done;
  },
});
