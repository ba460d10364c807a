import type { RequestKind } from '../../src/watch/baseline/request-kinds.ts';
import { type Call, traffic } from '../watch/baseline/traffic.ts';

const PLACES: Readonly<
  Record<RequestKind, { readonly type: string; readonly operation: string; readonly mount: string }>
> = {
  secrets: { type: 'kv', operation: 'read', mount: 'secret/' },
  credentials: { type: 'database', operation: 'read', mount: 'database/' },
  logins: { type: 'approle', operation: 'update', mount: 'auth/approle/' },
  refusals: { type: 'kv', operation: 'read', mount: 'secret/' },
};

const hmac = (text: string): string => `hmac-sha256:${text.padEnd(64, '0')}`;

/** So many lines of a log, in pieces: the traffic of 1,000 nodes and 200 CI roles, as long as it takes. */
export function* auditLog(lines: number): Generator<string> {
  let piece = '';
  let serial = 0;
  for (const call of traffic({ days: 365, incidents: true })) {
    if (serial * 2 >= lines) break;
    piece += linesOf(call, (serial += 1));
    if (piece.length < 1 << 20) continue;
    yield piece;
    piece = '';
  }
  yield piece;
}

const [ITEM, TIME, SERIAL] = ['made-up-item', 'made-up-time', 'made-up-serial'];
/** The lines of each identity and kind of call, cut where they differ: most of the work is the same each time. */
const cut = new Map<string, readonly string[]>();

/** The two lines that OpenBao 2.7 writes for a call, as long as real ones are. */
export function linesOf({ kind, who, item, time }: Call, serial: number): string {
  const key = `${kind} ${who}`;
  const parts = cut.get(key) ?? sampleOf(kind, who).split(/(made-up-(?:item|time|serial))/);
  cut.set(key, parts);
  const values: Readonly<Record<string, string>> = {
    [ITEM]: item,
    [TIME]: new Date(time).toISOString().replace('Z', '000000Z'),
    [SERIAL]: serial.toString().padStart(12, '0'),
  };
  return parts.map((part, index) => (index % 2 === 0 ? part : (values[part] ?? ''))).join('');
}

function sampleOf(kind: RequestKind, who: string): string {
  const { type, operation, mount } = PLACES[kind];
  const path = { secrets: `secret/data/${ITEM}`, credentials: 'database/creds/app', logins: 'auth/approle/login' };
  const auth = {
    client_token: hmac('a1'),
    accessor: hmac(who),
    display_name: 'approle',
    policies: ['default', `policy-${who}`],
    token_policies: ['default', `policy-${who}`],
    policy_results: {
      allowed: true,
      granting_policies: [{ name: `policy-${who}`, namespace_id: 'root', type: 'acl' }],
    },
    metadata: { role_name: who },
    entity_id: `entity-${who}`,
    token_type: 'batch',
    token_ttl: 600,
  };
  const request = {
    id: `00000000-0000-4000-8000-${SERIAL}`,
    client_id: `entity-${who}`,
    operation,
    mount_point: mount,
    mount_type: type,
    mount_accessor: `${type}_12345678`,
    mount_running_version: 'v2.7.2+builtin.bao',
    mount_class: 'secret',
    client_token: hmac('a1'),
    client_token_accessor: hmac(who),
    namespace: { id: 'root' },
    path: kind === 'refusals' ? 'secret/data/forbidden' : path[kind],
    remote_address: '10.0.0.7',
    remote_port: 40000,
  };
  const common = { time: TIME, auth, request };
  const error = kind === 'refusals' ? { error: '1 error occurred:\n\t* permission denied\n\n' } : {};
  const data = {
    data: { value: hmac('b2') },
    metadata: { created_time: '2026-01-01T00:00:00.000000000Z', version: 1 },
  };
  const response = {
    mount_point: mount,
    mount_type: type,
    mount_accessor: `${type}_12345678`,
    mount_class: 'secret',
    data,
  };
  const [first, second] = [
    { ...common, type: 'request', ...error },
    { ...common, type: 'response', response, ...error },
  ];
  return `${ordered(first)}\n${ordered(second)}\n`;
}

/** Servers write the time and the type first. */
const ordered = ({ time, type, ...rest }: Readonly<Record<string, unknown>>): string =>
  JSON.stringify({ time, type, ...rest });
