import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { sameField } from '../core/documents/difference.ts';
import { isQuorateError, QuorateError } from '../core/errors.ts';
import { fault, type Finding, ok, warning } from '../core/finding.ts';
import { Secret } from '../core/secret.ts';
import { parseAddress } from '../vault/address.ts';
import { AuditLogParser } from '../vault/audit/parser.ts';
import type { Method, Peer, Reply, Session } from '../vault/peer.ts';
import { payloadOf, readAuth } from '../vault/responses.ts';
import { serverCli } from '../vault/server-cli.ts';
import { type Edge, endpoint } from './edge.ts';
import { EXEMPT_PATHS, quotaWrites } from './quotas.ts';
import { greets, reach } from './reach.ts';
import { TRIAL_ADDRESS } from './refused.ts';

interface Examination {
  readonly edge: Edge;
  /** By their doors. */
  readonly peers: readonly Peer[];
  /** An administrator's login at the door of the peer that leads. */
  readonly session: Session;
  /** The address that the proxies see this machine come from. */
  readonly ownAddress: string;
  /** Copies of the servers' audit logs. */
  readonly auditLogs: readonly (() => AsyncIterable<string>)[];
  readonly signal: AbortSignal;
}

/** An address of nobody (RFC 5737), which a token can be bound to. */
const ELSEWHERE = '192.0.2.1';
const SHORT = '60s';
/** How many tokens the trial of a limit lets be made. */
const LET_THROUGH = 2;

/**
 * Looks at an edge from outside, as a client. It makes a token role, a rate limit for that role alone, and two tokens, and
 * removes them all. What could not be looked at is a fault, too: it is not proved.
 * @returns also how many requests were sent.
 */
export async function examineEdge(
  given: Examination,
): Promise<{ readonly findings: readonly Finding[]; readonly requests: number }> {
  const { session, signal } = given;
  const counted = { requests: 0 };
  const send: Send = (method, path, body, as = session) => {
    counted.requests += 1;
    return as.request(method, path, body, { signal, impatient: true, repeatable: false });
  };
  const findings = [
    ...(await doors(given, send, counted)),
    ...(await pastTheEdge(given)),
    ...(await listedAddress(given)),
    ...(await withoutCertificate(given)),
    ...(await networksAndLimits(given, send)),
    ...(await writtenLimits(given, send)),
  ];
  return { findings, requests: counted.requests };
}

type Send = (method: Method, path: string, body?: unknown, token?: Session) => Promise<Reply>;

/** Whether a server itself has refused: a proxy has no such lines. */
const isServersWord = ({ status, errors }: Reply): boolean => status >= 400 && status !== 429 && errors.length > 0;

/** Each door leads to a peer of its own, and lets through what ceremonies send. */
async function doors(
  { peers, session, signal }: Examination,
  send: Send,
  counted: { requests: number },
): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  const leading: string[] = [];
  /** Without a share the server refuses what is sent, whatever its state, and nothing changes. */
  const passes = async (about: string, what: string, ask: () => Promise<Reply>): Promise<void> => {
    try {
      const reply = await ask();
      findings.push(
        isServersWord(reply)
          ? ok(about, `lets through what ${what} sends`)
          : fault(about, `what ${what} sends does not reach the server (status ${reply.status})`, DOOR),
      );
    } catch (error) {
      if (!isQuorateError(error) || error.code === 'cancelled') throw error;
      findings.push(fault(about, error.message, error.hint ?? DOOR));
    }
  };
  for (const peer of peers) {
    await passes(`door "${peer.name}"`, 'an unseal', async () => {
      counted.requests += 1;
      if ((await peer.leader({ signal })).isSelf) leading.push(peer.name);
      return send('POST', peer.unsealPath, {}, peer.session());
    });
  }
  if (leading.length > 1) {
    findings.push(
      fault('doors', `${leading.join(' and ')} are one peer: shares would go to the wrong one`, 'Give each its own.'),
    );
  }
  await passes('drill', 'a drill', async () => {
    counted.requests += 1;
    return send('POST', `${await session.peer.endpoint('rotate-root-key')}/update`, {});
  });
  return findings;
}

const DOOR = 'quorate deploy haproxy prints a configuration that lets ceremonies through.';

/** Nobody but the proxies reaches the servers. */
async function pastTheEdge({ edge, ownAddress }: Examination): Promise<readonly Finding[]> {
  if (edge.proxies.includes(ownAddress)) {
    return [warning('servers', 'this is a proxy, which may reach them', 'Run it also from a machine that is none.')];
  }
  const findings: Finding[] = [];
  for (const { peer, host, port, ownPort, clientsPort } of edge.doors) {
    const open: string[] = [];
    const ports = edge.clients === undefined ? [port, ownPort] : [port, ownPort, clientsPort];
    for (const one of ports) if ((await reach(host, one)).taken) open.push(endpoint(host, one));
    findings.push(
      open.length === 0
        ? ok(`server "${peer}"`, 'cannot be reached past the edge')
        : fault(
            `server "${peer}"`,
            `can be reached past the edge, at ${open.join(' and ')}`,
            `Let the firewall of the server take port ${port} from the proxies alone, and port ${ownPort} from the other peers.`,
          ),
    );
  }
  return findings;
}

/** Somebody on a list is refused. Only the proxy's own machine has an address that is always on it. */
async function listedAddress({ edge, ownAddress, session }: Examination): Promise<readonly Finding[]> {
  if (!edge.refuses) return [];
  const about = 'listed address';
  if (!edge.proxies.includes(ownAddress) && !ownAddress.startsWith('127.')) {
    return [warning(about, 'whether it is refused can be seen on a proxy alone', 'Run it there, too.')];
  }
  const { host, port } = parseAddress(session.peer.address);
  const [own, listed] = [await greets(host, port), await greets(host, port, { from: TRIAL_ADDRESS })];
  if (listed === 'greets') {
    return [fault(about, `${TRIAL_ADDRESS} is on the list, and is let in`, 'Run quorate edge refresh on the proxy.')];
  }
  if (own === 'greets' && listed === 'closes') return [ok(about, 'is refused')];
  return [fault(about, 'it cannot be told whether one is refused: the door does not answer', DOOR)];
}

/** The door for programs opens to nobody without a certificate. */
async function withoutCertificate({ edge, session }: Examination): Promise<readonly Finding[]> {
  if (edge.clients === undefined) return [];
  const about = 'client certificate';
  const { host } = parseAddress(session.peer.address);
  const greeting = await greets(host, edge.clients.port, { asks: true });
  if (greeting === 'closes') return [ok(about, 'who shows none is refused')];
  return [
    greeting === 'greets'
      ? fault(about, 'who shows none is answered', 'Is HAProxy running with what quorate deploy haproxy prints?')
      : fault(about, `port ${edge.clients.port} does not answer, so nothing is proved`, DOOR),
  ];
}

/** Tokens that are bound to networks, the address in the audit log, and a limit of the servers, by a role made for this. */
async function networksAndLimits(
  { session, ownAddress, auditLogs }: Examination,
  send: Send,
): Promise<readonly Finding[]> {
  const name = `quorate-edge-check-${randomBytes(4).toString('hex')}`;
  const role = `auth/token/roles/${name}`;
  const quota = `sys/quotas/rate-limit/${name}`;
  const create = `auth/token/create/${name}`;
  const tokens: { readonly session: Session; readonly accessor: string }[] = [];
  const make = async (): Promise<Session | Reply> => {
    const reply = await send('POST', create, { ttl: SHORT, policies: ['default'] });
    const auth = reply.status === 200 ? readAuth(reply.body) : undefined;
    if (auth === undefined) return reply;
    const token = Secret.fromText(auth.token);
    const made = session.peer.session(token);
    token.wipe();
    tokens.push({ session: made, accessor: auth.accessor });
    return made;
  };
  /** The status with which the server answers a new token that is bound to an address. */
  const bound = async (address: string): Promise<number> => {
    const length = isIP(address) === 6 ? '128' : '32';
    await must(send, role, {
      allowed_policies: ['default'],
      token_bound_cidrs: [`${address}/${length}`],
      token_type: 'service',
    });
    const token = await make();
    if ('status' in token) throw refused(create, token);
    return (await send('GET', 'auth/token/lookup-self', undefined, token)).status;
  };
  const findings: Finding[] = [];
  try {
    await must(send, quota, { path: create, rate: LET_THROUGH, interval: SHORT });
    const near = await bound(ownAddress);
    const far = await bound(ELSEWHERE);
    findings.push(
      near === 200
        ? ok('client address', `the servers see ${ownAddress}, where this comes from`)
        : fault(
            'client address',
            `a token that is bound to ${ownAddress}, where this comes from, does not work: the servers see another address`,
            'Do the proxies send the PROXY protocol, and does the listener let them (proxy_protocol_authorized_addrs)? Behind NAT, say with --from what the proxies see.',
          ),
      far !== 403
        ? fault(
            'bound token',
            `one that is bound to another network is answered with status ${far}`,
            'Whoever steals a token can use it anywhere. Which listener answers here, and with what proxy_protocol_behavior?',
          )
        : near === 200
          ? ok('bound token', 'one that is bound to another network is refused')
          : warning('bound token', 'refused from another network, and from its own: this proves nothing yet'),
    );
    const more = await make();
    const isLimited = 'status' in more && more.status === 429;
    findings.push(
      isLimited
        ? ok('limit', `after ${LET_THROUGH} requests a rate limit refuses the third`)
        : fault('limit', 'a rate limit lets more through than it should', 'Is another peer asked for each request?'),
    );
    if (auditLogs.length > 0) findings.push(await addressInLog(auditLogs, role, ownAddress));
  } catch (error) {
    if (!isQuorateError(error) || error.code === 'cancelled') throw error;
    findings.push(fault('login', `networks and limits are not proved: ${error.message}`, RIGHTS));
  } finally {
    // One that is bound elsewhere cannot end itself; a minute later it has ended anyway.
    for (const token of tokens) {
      await send('POST', 'auth/token/revoke-accessor', { accessor: token.accessor }).catch(() => undefined);
      token.session.close();
    }
    for (const path of [quota, role]) {
      const reply = await send('DELETE', path).catch(() => undefined);
      if (reply === undefined || reply.status >= 300) {
        findings.push(warning('remains', `${path} may still be there`, `${serverCli()} delete ${path}`));
      }
    }
  }
  return findings;
}

const RIGHTS =
  'The login needs create, update, read and delete on auth/token/roles/*, auth/token/create/* and sys/quotas/*: quorate edge check --login ...';

async function must(send: Send, path: string, body: unknown): Promise<void> {
  const reply = await send('POST', path, body);
  if (reply.status >= 300) throw refused(path, reply);
}

const refused = (path: string, { status, errors }: Reply): QuorateError =>
  new QuorateError('denied', `the server answered POST ${path} with ${status} ${errors.join('; ')}`.trimEnd());

/** What the servers wrote down of a request that only this check has sent. */
async function addressInLog(logs: Examination['auditLogs'], path: string, ownAddress: string): Promise<Finding> {
  const seen = new Set<string>();
  for (const lines of logs) {
    for await (const line of lines()) {
      if (!line.includes(path)) continue;
      const request = new AuditLogParser().push(Buffer.from(`${line}\n`))[0]?.entry.request;
      if (request?.path === path) seen.add(request.remote_address ?? 'none');
    }
  }
  if (seen.size === 0) {
    return fault('audit log', 'has no entry of this check', 'Give the log of the peer that leads, as it is now.');
  }
  const [first = ''] = seen;
  if (seen.size === 1 && first === ownAddress) return ok('audit log', `has ${ownAddress} as the client's address`);
  return fault(
    'audit log',
    `has ${[...seen].join(', ')} as the client's address, and this comes from ${ownAddress}`,
    'Do the proxies send the PROXY protocol, and does the listener let them (proxy_protocol_authorized_addrs)?',
  );
}

/** The rate limits that `quorate deploy haproxy` prints are on the servers, and health checks are not counted. */
async function writtenLimits({ edge }: Examination, send: Send): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  for (const { path, data } of quotaWrites(edge)) {
    const reply = await send('GET', path);
    const read = payloadOf(reply);
    const isConfig = path === 'sys/quotas/config';
    const about = isConfig ? 'health checks' : `rate limit "${path.slice(path.lastIndexOf('/') + 1)}"`;
    const exempt = read['rate_limit_exempt_paths'];
    if (reply.status === 404) {
      findings.push(fault(about, 'is not there', QUOTAS));
    } else if (reply.status !== 200) {
      findings.push(fault(about, `cannot be read (status ${reply.status})`, RIGHTS));
    } else if (isConfig) {
      const counts = EXEMPT_PATHS.filter((one) => !Array.isArray(exempt) || !exempt.includes(one));
      findings.push(
        counts.length === 0
          ? ok(about, 'are not counted by rate limits')
          : fault(about, `rate limits count ${counts.join(', ')}: a busy server would look like a dead one`, QUOTAS),
      );
    } else {
      const isSame = Object.entries(data).every(([key, value]) => sameField(key, value, { ...read, [key]: read[key] }));
      findings.push(
        isSame
          ? ok(about, `${String(read['rate'])} requests of one address in ${String(read['interval'])} s`)
          : warning(about, 'is not as quorate.yaml has it', QUOTAS),
      );
    }
  }
  return findings;
}

const QUOTAS = 'quorate deploy haproxy prints the plan that writes it (quotas.yaml).';
