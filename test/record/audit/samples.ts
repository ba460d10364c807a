import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';

const START = Date.parse('2027-01-12T10:00:00.000Z');

/** A time so many seconds after the ceremonies of these tests began. */
export const at = (seconds: number): string => new Date(START + seconds * 1000).toISOString();

/** What an audit device with this salt would write. */
export const hmac = (text: string, salt = '0'): string =>
  `hmac-sha256:${Buffer.from(`${salt}${text}`).toString('hex').padEnd(64, '0').slice(0, 64)}`;

/** Lines of a record, one a second; nobody has looked at their chain. */
export function recordOf(id: string, begin: number, ...events: readonly RecordEvent[]): readonly RecordLine[] {
  const opened: RecordEvent = {
    event: 'ceremony.opened',
    id,
    kind: 'root-token',
    title: 'A ceremony',
    cluster: 'test',
    script: `sha256:${'0'.repeat(64)}`,
    quorate: { version: '1', build: 'source' },
  };
  const closed: RecordEvent = { event: 'ceremony.closed', result: 'complete', outputs: {} };
  return [opened, ...events, closed].map((event, index) => ({
    ...event,
    seq: index + 1,
    time: at(begin + index),
    prev: 'none',
  }));
}

/** The events of a root token with this nonce, whose first share comes a second after its start. */
export function rootToken(
  nonce: string,
  hashes: Readonly<Record<string, string>> = { main: hmac(nonce) },
): RecordEvent[] {
  const [peer, path] = ['peer-1', 'sys/generate-root-token'];
  return [
    { event: 'request', peer, request: `PUT ${path}/attempt`, expected: {}, actual: { started: true, nonce } },
    { event: 'share.accepted', x: '01', peer, request: `PUT ${path}/update`, expected: {}, actual: {}, nonce },
    ...(Object.keys(hashes).length === 0 ? [] : [{ event: 'audit.hashes' as const, nonce, hashes }]),
  ];
}

let calls = 0;

interface Made {
  readonly id?: string;
  readonly request?: Readonly<Record<string, unknown>>;
  readonly response?: Readonly<Record<string, unknown>>;
  readonly error?: string;
}

/** Both entries of a call. */
export function call(seconds: number, path: string, made: Made = {}): readonly AuditEntry[] {
  const id = made.id ?? `call-${(calls += 1)}`;
  const request = { id, operation: 'update', path, remote_address: '10.0.0.9', data: made.request ?? null };
  const auth = { display_name: 'approle', metadata: { role_name: 'ceremony' } };
  const error = omitUndefined({ error: made.error });
  return [
    { type: 'request', time: at(seconds), auth, request },
    { type: 'response', time: at(seconds), auth, request, response: { data: made.response ?? null }, ...error },
  ];
}

/** The entries of a root token that was started and got one share. */
export function loggedToken(seconds: number, nonce: string, salt?: string, ids?: readonly string[]): AuditEntry[] {
  const hash = hmac(nonce, salt);
  const id = (index: number): { id?: string } => (ids?.[index] === undefined ? {} : { id: ids[index] });
  const path = 'sys/generate-root-token';
  return [
    ...call(seconds, `${path}/attempt`, { ...id(0), response: { nonce: hash, started: true, complete: false } }),
    ...call(seconds + 1, `${path}/update`, {
      ...id(1),
      request: { nonce: hash },
      response: { nonce: hash, complete: true },
    }),
  ];
}

/** Whatever a server logs all day. */
export const idle = (seconds: number): readonly AuditEntry[] => call(seconds, 'secret/data/app');

export const text = (entries: readonly AuditEntry[]): string =>
  entries.map((entry) => `${JSON.stringify(entry)}\n`).join('');
