import { mapConcurrent } from '../../core/map-concurrent.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError } from '../../core/errors.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { unwrapResponseData } from '../../vault/responses/parse.ts';
import type { UnreadablePath } from '../cluster-policy-export-schema.ts';

/** Requests under way at once: enough to keep a server busy, few enough to leave it to others. */
const MAX_CONCURRENT_REQUESTS = 16;

/** Reads a cluster and keeps account of what it could not read. */
export class ClusterExportReader {
  readonly unread: UnreadablePath[] = [];
  /** Paths below which `readAll` did not find all that was listed. */
  readonly incomplete = new Set<string>();
  readonly #session: PeerSession;
  readonly #sessions = new Map<string, PeerSession>();
  readonly #signal: AbortSignal | undefined;
  readonly #progress: (read: number) => void;
  #count = 0;

  /** @param progress told how many answers there were so far. */
  constructor(session: PeerSession, progress: (read: number) => void, signal?: AbortSignal) {
    this.#session = session;
    this.#progress = progress;
    this.#signal = signal;
  }

  /** What is there; undefined where nothing is, and where it could not be read, which is noted. */
  async read(namespace: string, path: string): Promise<ResponseData | undefined> {
    return this.#ask(namespace, path, {});
  }

  /** The same where it is no fault of the export not to know: what is not told is taken for the worst. */
  async peek(
    namespace: string,
    path: string,
    query: Readonly<Record<string, string>> = {},
  ): Promise<ResponseData | undefined> {
    return this.#ask(namespace, path, query, { isQuiet: true });
  }

  async list(namespace: string, path: string): Promise<readonly string[]> {
    const answer = await this.listAll(namespace, path);
    return answer === undefined ? [] : getStringListField(answer, 'keys');
  }

  /** The same with what the server says of each name, under `key_info`. */
  async listAll(namespace: string, path: string): Promise<ResponseData | undefined> {
    return this.#ask(namespace, path, { list: 'true' });
  }

  /** `read` of everything below a path that `list` names, those left out that went away meanwhile. */
  async readAll<T>(
    namespace: string,
    path: string,
    take: (answer: ResponseData, name: string) => T | undefined | Promise<T | undefined>,
  ): Promise<T[]> {
    const names = await this.list(namespace, path);
    return this.each(names, async (name) => {
      const answer = await this.read(namespace, `${path}/${name}`);
      if (answer !== undefined) return take(answer, name);
      this.incomplete.add(path);
      return undefined;
    });
  }

  async each<I, T>(items: readonly I[], work: (item: I) => Promise<T | undefined>): Promise<T[]> {
    return (await mapConcurrent(items, MAX_CONCURRENT_REQUESTS, work)).filter((one) => one !== undefined);
  }

  /** A POST that changes nothing. `gone` are the server's words for what is not there any more. */
  async look(namespace: string, path: string, body: object, gone: string): Promise<ResponseData | undefined> {
    return this.#ask(namespace, path, {}, { body, gone });
  }

  /** A namespace's seal; undefined where it has none of its own (OpenBao 2.7 answers 400 then). */
  async readSeal(namespace: string, path: string): Promise<ResponseData | undefined> {
    return this.#ask(namespace, path, {}, { gone: 'not sealable' });
  }

  miss(namespace: string, path: string, why: string): void {
    this.unread.push({ namespace, path, why });
  }

  async #ask(
    namespace: string,
    path: string,
    query: Readonly<Record<string, string>>,
    { body, gone, isQuiet }: { readonly body?: object; readonly gone?: string; readonly isQuiet?: true } = {},
  ): Promise<ResponseData | undefined> {
    const options = { query, ...omitUndefined({ signal: this.#signal }) };
    const reply = await this.#in(namespace)
      .request(body === undefined ? 'GET' : 'POST', path, body, { ...options, repeatable: true })
      .catch((error: unknown) => {
        // A sealed namespace keeps what is in it to itself; whoever unseals it opens it.
        if (isQuorateError(error, 'sealed') || isQuorateError(error, 'usage')) return error;
        throw error;
      });
    this.#progress((this.#count += 1));
    if (isQuorateError(reply)) {
      if (isQuiet === true) return undefined;
      this.miss(
        namespace,
        path,
        reply.code === 'sealed' ? describeStatus(503) : 'its name cannot be used in a request',
      );
      return undefined;
    }
    // What this version does not have is not there either.
    if (reply.status === 404 || reply.status === 405) return undefined;
    if (gone !== undefined && reply.errors.some((line) => line.includes(gone))) return undefined;
    const data = unwrapResponseData(reply.body);
    if (reply.status === 200 && isRecord(data)) return data;
    if (isQuiet === true) return undefined;
    this.miss(namespace, path, describeStatus(reply.status));
    return undefined;
  }

  #in(namespace: string): PeerSession {
    const known = this.#sessions.get(namespace) ?? this.#session.inNamespace(namespace.replace(/\/$/, ''));
    this.#sessions.set(namespace, known);
    return known;
  }
}

function describeStatus(status: number): string {
  if (status === 403) return 'denied';
  return status === 503 ? 'sealed' : `the server answered ${status}`;
}

/** Members of answers, taken for what they should be; what they are not is left out, and nothing else is taken along. */

export type ResponseData = Readonly<Record<string, unknown>>;

export function getStringField(answer: ResponseData, key: string): string {
  const value = answer[key];
  return typeof value === 'string' ? value : '';
}

/** A list of texts; servers write an empty one as null too, and some lists as text with commas. */
export function getStringListField(answer: ResponseData, key: string): string[] {
  const value = answer[key];
  if (typeof value === 'string') return value === '' ? [] : value.split(',').map((one) => one.trim());
  return Array.isArray(value) ? value.filter((one) => typeof one === 'string') : [];
}

export function getBooleanField(answer: ResponseData, key: string): boolean {
  return answer[key] === true;
}

/** Of what a server allows unless it says that it refuses it: HashiCorp Vault, and OpenBao before 2.6, say nothing. */
export function getBooleanFieldDefaultTrue(answer: ResponseData, key: string): boolean {
  return answer[key] !== false;
}

export function getCountField(answer: ResponseData, key: string): number {
  const value = answer[key];
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 ? value : 0;
}

export function getStringMapField(answer: ResponseData, key: string): Record<string, string> {
  const value = answer[key];
  if (!isRecord(value)) return {};
  return Object.fromEntries(Object.entries(value).filter((one): one is [string, string] => typeof one[1] === 'string'));
}

export function getMapOfListsField(answer: ResponseData, key: string): Record<string, string[]> {
  const value = answer[key];
  return isRecord(value)
    ? Object.fromEntries(Object.keys(value).map((one) => [one, getStringListField(value, one)]))
    : {};
}

export function getObjectListField(answer: ResponseData, key: string): readonly ResponseData[] {
  const value = answer[key];
  return Array.isArray(value) ? value.filter(isRecord) : [];
}
