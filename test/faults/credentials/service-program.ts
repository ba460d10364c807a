import { execFile } from 'node:child_process';
import { createHash, createPrivateKey, randomUUID, X509Certificate } from 'node:crypto';
import { appendFileSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';

/*
 * The service of the service trial. It uses each credential several times a second, and appends the outcomes to
 * `events.jsonl` in the folder that its argument names.
 */

export type CredentialKind = 'database' | 'certificate' | 'ssh';

export interface Probe {
  readonly type: 'probe';
  readonly kind: CredentialKind;
  /** The database user or the serial number; empty if the service has no credential of this kind. */
  readonly id: string;
  readonly error?: string;
}

type Observation =
  | Probe
  /** `variables` holds a digest of each value. */
  | { readonly type: 'start'; readonly variables: Readonly<Record<string, string>> }
  | { readonly type: 'kv'; readonly value: string }
  | { readonly type: 'key-mismatch'; readonly serial: string }
  | { readonly type: 'exit' };

/** `at` is in milliseconds since 1970; for a probe, it is the time of its start. */
export type ServiceEvent = Observation & { readonly at: number; readonly instance: string };

const PROBE_INTERVAL_MS = 300;
/** Long enough that a successor which is started too early finds this process still running. */
const SHUTDOWN_MS = 400;

/** Identifies this process. A long trial reuses PIDs. */
const instance = randomUUID();
const folder = process.argv[2] ?? '.';
const variable = (name: string): string => process.env[name] ?? '';
const usesFiles = variable('DATABASE_LOGIN_FILE') !== '';

function record(observation: Observation, at = Date.now()): void {
  appendFileSync(`${folder}/events.jsonl`, `${JSON.stringify({ ...observation, at, instance })}\n`);
}

function readDatabaseUser(): pg.ClientConfig & { readonly user: string } {
  // The driver reads the other PG variables itself.
  if (!usesFiles) return { user: variable('PGUSER') };
  const { username, password, target } = JSON.parse(readFileSync(variable('DATABASE_LOGIN_FILE'), 'utf8')) as {
    readonly username: string;
    readonly password: string;
    readonly target: { readonly host: string; readonly port: number; readonly database: string };
  };
  return { user: username, password, host: target.host, port: target.port, database: target.database };
}

/** Two files cannot be read in one step, so a replacement in between is a reason to read them again. */
function readCertificate(): X509Certificate {
  const link = dirname(variable('TLS_CERT_FILE'));
  for (;;) {
    const generation = readlinkSync(link);
    try {
      const certificate = new X509Certificate(readFileSync(variable('TLS_CERT_FILE')));
      const isPair = certificate.checkPrivateKey(createPrivateKey(readFileSync(variable('TLS_KEY_FILE'))));
      if (readlinkSync(link) !== generation) continue;
      if (!isPair) record({ type: 'key-mismatch', serial: certificate.serialNumber });
      return certificate;
    } catch (error) {
      if (readlinkSync(link) === generation) throw error;
    }
  }
}

function load(): { readonly user: ReturnType<typeof readDatabaseUser>; readonly certificate: X509Certificate } {
  record({ type: 'kv', value: usesFiles ? readFileSync(variable('APP_SETTING'), 'utf8') : variable('APP_SETTING') });
  return { user: readDatabaseUser(), certificate: readCertificate() };
}

type Outcome = Pick<Probe, 'id' | 'error'>;

/** A new connection each time, because an open session would hide a password that no longer works. */
async function probeDatabase(): Promise<Outcome> {
  const { user } = loaded;
  const client = new pg.Client({ ...user, ssl: false });
  client.on('error', () => undefined);
  try {
    await client.connect();
    await client.query('SELECT count(*) FROM item');
    return { id: user.user };
  } catch (error) {
    return { id: user.user, error: String(error) };
  } finally {
    await client.end();
  }
}

function probeCertificate(): Outcome {
  // Without --reload no signal announces a new certificate.
  const { serialNumber, validToDate } = usesFiles ? loaded.certificate : readCertificate();
  const id = serialNumber.toLowerCase().replaceAll(/(..)(?=.)/g, '$1:');
  return validToDate.getTime() > Date.now() ? { id } : { id, error: 'the certificate has expired' };
}

/** Resolves to the standard output, whatever the exit status is. */
const run = (program: string, args: readonly string[], input = ''): Promise<string> =>
  new Promise((resolve) => {
    const { stdin } = execFile(program, args, { env: { ...process.env, TZ: 'UTC' } }, (_error, stdout) => {
      resolve(stdout);
    });
    stdin?.on('error', () => undefined).end(input);
  });

let newestSsh = { line: '', id: '', expiresAt: 0 };

async function probeSsh(): Promise<Outcome> {
  const askedAt = Date.now();
  const line = (await run('ssh-add', ['-L'])).split('\n').findLast((one) => one.includes('-cert-v01@'));
  if (line === undefined) return { id: '', error: 'the agent has no certificate' };
  if (line !== newestSsh.line) {
    const details = await run('ssh-keygen', ['-L', '-f', '-'], line);
    const [, id = '', until = ''] = /Serial: (\d+)\s+Valid: from \S+ to (\S+)/.exec(details) ?? [];
    newestSsh = { line, id, expiresAt: Date.parse(`${until}Z`) };
  }
  const { id, expiresAt } = newestSsh;
  return expiresAt > askedAt ? { id } : { id, error: 'the SSH certificate has expired' };
}

const stopping = new AbortController();
const isStopping = (): boolean => stopping.signal.aborted;

async function keepProbing(kind: CredentialKind, probe: () => Outcome | Promise<Outcome>): Promise<void> {
  while (!isStopping()) {
    const at = Date.now();
    const outcome = await probe();
    // SIGTERM also reaches ssh-add, and that child's exit may be noticed before this process's own signal.
    if (kind === 'ssh' && outcome.error !== undefined) await pause(PROBE_INTERVAL_MS / 3);
    if (kind !== 'ssh' || !isStopping()) record({ type: 'probe', kind, ...outcome }, at);
    await pause(PROBE_INTERVAL_MS, undefined, { signal: stopping.signal }).catch(() => undefined);
  }
}

process.on('SIGTERM', () => {
  stopping.abort();
});
process.on('SIGHUP', () => {
  loaded = load();
});
// The start script forwards SIGHUP only from now on: earlier, the signal would kill this process.
writeFileSync(`${folder}/service.pid`, String(process.pid));

const digest = (value = ''): string => createHash('sha256').update(value).digest('hex').slice(0, 12);
record({
  type: 'start',
  variables: Object.fromEntries(Object.entries(process.env).map(([name, value]) => [name, digest(value)])),
});
let loaded = load();

await Promise.all([
  keepProbing('database', probeDatabase),
  keepProbing('certificate', probeCertificate),
  keepProbing('ssh', probeSsh),
]);
await pause(SHUTDOWN_MS);
record({ type: 'exit' });
