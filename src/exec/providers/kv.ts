import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { join } from 'node:path';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { PrivateFolder } from '../folder.ts';
import type { Grant, GrantOptions, Provider } from '../grant.ts';
import { isRecord } from '../../vault/fields.ts';
import { findStore, type KvStore } from '../../vault/kv-store.ts';
import type { CallOptions, Reply } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { dataOf } from '../../vault/responses.ts';
import { serverCli } from '../../vault/server-cli.ts';
import type { Asker } from '../../vault/versioned.ts';
import { type Reference, type Template, variableFor, type Wish } from '../reference.ts';

interface KvRequest {
  readonly asker: Asker;
  /** From files and the environment; `wishes` come before them. */
  readonly templates: ReadonlyMap<string, Template>;
  readonly wishes: readonly Wish[];
  /** Those whose variables name a file with the value. */
  readonly fileWishes: readonly Wish[];
  readonly folder: () => Promise<PrivateFolder>;
  readonly watch?: Watch | undefined;
  readonly warn: (text: string) => void;
}

interface Watch {
  /** Milliseconds. */
  readonly every: number;
  /** Tells the running program, which is else started again. */
  readonly notify: (() => void) | undefined;
}

interface Values {
  readonly variables: ReadonlyMap<string, string>;
  readonly files: ReadonlyMap<string, string>;
  readonly secrets: readonly string[];
}

/** Values of KV stores. They have no lease: nothing is left to end. */
export function kvProvider(request: KvRequest): Provider {
  const { folder, watch, warn } = request;
  const reader = new KvReader(request.asker);

  /** Once they are others. */
  const change = async (old: Values, every: number, signal: AbortSignal): Promise<Values | undefined> => {
    const isOver = (): boolean => signal.aborted;
    let said = '';
    for (;;) {
      await pause(every, undefined, { signal }).catch(() => undefined);
      if (isOver()) return undefined;
      try {
        const now = await readAll(reader, request, signal);
        if (!isDeepStrictEqual(now, old)) return now;
        said = '';
      } catch (error) {
        if (!isQuorateError(error) || error.code === 'bug') throw error;
        if (!isOver() && error.message !== said) warn(`the program keeps its KV values: ${error.message}`);
        said = error.message;
      }
    }
  };

  const provide = async ({ signal }: GrantOptions): Promise<Grant> => {
    let values = await readAll(reader, request, signal);
    const place = values.files.size === 0 ? '' : await writeFiles(await folder(), values);
    const stopping = new AbortController();
    const follow = async ({ every, notify }: Watch): Promise<void> => {
      for (;;) {
        const now = await change(values, every, stopping.signal);
        if (now === undefined) return;
        values = now;
        try {
          if (now.files.size > 0) await writeFiles(await folder(), now);
          notify?.();
        } catch (error) {
          if (!isQuorateError(error)) throw error;
          warn(`the program keeps its KV values: ${error.message}`);
        }
      }
    };
    const following = watch?.notify === undefined ? undefined : follow(watch);
    const files = [...values.files.keys()].map((name) => [name, join(place, name)] as const);
    return {
      kind: 'kv',
      name: [...new Set(pathsOf(request))].join(', '),
      variables: new Map([...values.variables, ...files]),
      secrets: values.secrets,
      renewal: { end: Infinity },
      span: 0,
      ...(watch === undefined || watch.notify !== undefined
        ? {}
        : {
            succeed: provide,
            async outdated(ended: AbortSignal) {
              await change(values, watch.every, ended);
            },
          }),
      async end() {
        stopping.abort();
        await following;
        return { proved: true, facts: {}, left: [] };
      },
    };
  };
  return provide;
}

const isReference = (part: string | Reference): part is Reference => typeof part !== 'string';

const pathsOf = ({ templates, wishes, fileWishes }: KvRequest): readonly string[] => [
  ...[...templates.values()].flatMap((parts) => parts.filter(isReference)).map(({ path }) => path),
  ...[...wishes, ...fileWishes].map(({ path }) => path),
];

/** Reads each secret once, so that its fields belong together. */
async function readAll(reader: KvReader, request: KvRequest, signal: AbortSignal): Promise<Values> {
  const { templates, wishes, fileWishes } = request;
  const paths = [...new Set(pathsOf(request))];
  const read = await Promise.all(paths.map((path) => reader.read(path, { signal })));
  const found = new Map(paths.map((path, index) => [path, read[index] ?? new Map<string, string>()]));
  const secrets = new Set<string>();
  const valueOf = ({ path, field }: Reference): string => {
    const value = found.get(path)?.get(field);
    if (value === undefined) throw noField(path, field, [...(found.get(path)?.keys() ?? [])]);
    secrets.add(value);
    return value;
  };
  const take = (list: readonly Wish[]): Map<string, string> => {
    const taken = new Map<string, string>();
    for (const { path, field, name } of list) {
      const fields = field === undefined ? [...(found.get(path)?.keys() ?? [])] : [field];
      for (const one of fields) {
        const reference = { path, field: one };
        // The last one wins, as where people come from (envconsul, chamber).
        taken.set(name ?? variableFor(reference), valueOf(reference));
      }
    }
    return taken;
  };
  const written = [...templates].map(
    ([name, parts]) => [name, parts.map((part) => (isReference(part) ? valueOf(part) : part)).join('')] as const,
  );
  return { variables: new Map([...written, ...take(wishes)]), files: take(fileWishes), secrets: [...secrets] };
}

const writeFiles = (folder: PrivateFolder, { files }: Values): Promise<string> =>
  folder.write('kv', Object.fromEntries(files));

function noField(path: string, field: string, fields: readonly string[]): QuorateError {
  return new QuorateError('server-error', `the secret ${path} has no field ${field}`, {
    hint: fields.length === 0 ? undefined : `It has ${fields.slice(0, 10).join(', ')}.`,
  });
}

/** Reads secrets of KV stores of both versions by the paths that `bao kv get` takes. */
class KvReader {
  readonly #asker: Asker;
  readonly #stores = new Map<string, KvStore>();

  constructor(asker: Asker) {
    this.#asker = asker;
  }

  /** Its fields as texts; what is no text is JSON. @throws QuorateError `denied`, `server-error`, `sealed`. */
  async read(path: string, options: CallOptions): Promise<ReadonlyMap<string, string>> {
    const store = this.#stores.get(path) ?? (await findStore(this.#asker, path, options));
    this.#stores.set(path, store);
    const rest = path.slice(store.mount.length + 1);
    if (!store.isVersioned) return secretOf(path, path, await this.#get(path, options));
    const asked = `${store.mount}/data/${rest}`;
    const reply = await this.#get(asked, options);
    // As the API, bank-vaults and consul-template name it.
    if (reply.status === 404 && rest.startsWith('data/'))
      return secretOf(path, path, await this.#get(path, options), true);
    return secretOf(path, asked, reply, true);
  }

  #get(path: string, options: CallOptions): Promise<Reply> {
    return this.#asker.request('GET', path, undefined, options);
  }
}

function secretOf(path: string, asked: string, reply: Reply, isVersioned = false): ReadonlyMap<string, string> {
  if (reply.status === 403) throw denied(path, asked, reply);
  const outer = dataOf(reply.body);
  const data = isVersioned && isRecord(outer) ? outer['data'] : outer;
  if (reply.status === 404 || (reply.status === 200 && !isRecord(data))) {
    throw new QuorateError('server-error', `there is no secret at ${path}`, {
      hint: `Was it deleted? ${serverCli()} kv get ${path} shows it. In a .env file, put quotes around a value with # in it.`,
    });
  }
  if (reply.status !== 200 || !isRecord(data)) throw refusal('the server', `GET ${asked}`, reply);
  return new Map(
    Object.entries(data).map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)]),
  );
}

const denied = (path: string, asked: string, reply: Reply): QuorateError =>
  refusal('the server', `reading ${path}`, reply, `The login needs: path "${asked}" { capabilities = ["read"] }`);
