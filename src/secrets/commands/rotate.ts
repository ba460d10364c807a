import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { Context } from '../../cli/context.ts';
import { logIn } from '../../cli/log-in.ts';
import { missingRules } from '../../ceremony/rights.ts';
import { EXIT, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Job, JobEnd } from '../../core/programs/job.ts';
import { Secret } from '../../core/secret.ts';
import { jobEnvironment } from '../../database/exec/environment.ts';
import { PrivateFolder } from '../../exec/folder.ts';
import type { Grant } from '../../exec/grant.ts';
import { LastingLogin } from '../../exec/login.ts';
import { kvProvider } from '../../exec/providers/kv.ts';
import { parseWish, type Wish } from '../../exec/reference.ts';
import { runWith } from '../../exec/run.ts';
import { findStore } from '../../vault/kv-store.ts';
import { serverCli } from '../../vault/server-cli.ts';
import { type Asker, readVersioned, type VersionedPlace } from '../../vault/versioned.ts';
import { hasFields, parseFields, storeFields } from '../store.ts';

/** Servers take no larger value. */
const LARGEST = 1 << 20;

/** `quorate secrets rotate PATH -- CMD...`: a program makes the new value, and quorate stores it. */
export const command = defineCommand({
  arguments: [
    { name: 'PATH', description: 'the secret, as bao kv get takes it' },
    {
      name: 'CMD',
      variadic: true,
      description: 'the program, after --, which makes a new value and prints its fields as JSON',
    },
  ],
  options: {
    kv: {
      value: 'PATH#FIELD=NAME',
      repeat: true,
      description: 'what the program gets in variables, as with quorate exec (default: every field of the secret)',
    },
    undo: {
      value: 'PROGRAM',
      description: 'takes a new value back that could not be stored; reads on standard input what CMD printed',
    },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate secrets rotate secret/stripe --undo ./revoke-key -- ./new-key',
      text: 'where ./new-key prints {"api-key": "..."}; other fields stay as they are',
    },
  ],
  async run(context, values, [path = '', ...words]) {
    if (words.length === 0) throw new QuorateError('usage', 'no program to run was given after --');
    const wishes = values.kv?.map((one) => parseWish(one)) ?? [{ path, field: undefined, name: undefined }];
    const again = (): ReturnType<typeof logIn> => logIn(context, values, { unchecked: true });
    const login = await again();
    const asker = new LastingLogin(login, again);
    try {
      const { signal } = context;
      const place = await placeOf(asker, path, signal);
      const data = `${place.mount}/data/${place.path}`;
      // Before the program makes a value that could not be stored.
      const lacking = await missingRules(login.session, [[data, 'read', 'update']], { reading: false, signal });
      if (lacking.length > 0) {
        throw new QuorateError('denied', `this login may not write ${path}, so that the program was not started`, {
          hint: `It needs: path "${data}" { capabilities = ["read", "update"] }`,
        });
      }
      const version = await rotate(context, { asker, place, path, words, wishes, undo: values.undo });
      context.output.result({ path, version }, () => [`rotated  ${path}, version ${version}`]);
      return EXIT.done;
    } finally {
      asker.close();
    }
  },
});

async function placeOf(asker: Asker, path: string, signal: AbortSignal): Promise<VersionedPlace> {
  const { mount, isVersioned } = await findStore(asker, path, { signal });
  const rest = path.slice(mount.length + 1);
  if (rest === '' || rest.endsWith('/')) throw new QuorateError('usage', 'PATH names a folder, and not one secret');
  if (isVersioned) return { mount, path: rest };
  throw new QuorateError('server-unsupported', `the store at ${mount} is of version 1, which has no check-and-set`, {
    hint: `${serverCli()} kv enable-versioning ${mount} makes it one of version 2.`,
  });
}

interface Rotation {
  readonly asker: Asker;
  readonly place: VersionedPlace;
  readonly path: string;
  readonly words: readonly string[];
  readonly wishes: readonly Wish[];
  readonly undo: string | undefined;
}

/** @returns the new version. */
async function rotate(context: Context, { asker, place, path, words, wishes, undo }: Rotation): Promise<number> {
  const cancelling = new AbortController();
  const signal = AbortSignal.any([context.signal, cancelling.signal]);
  // Read before what the program gets: if somebody writes in between, this version is the older one, and nothing is stored.
  const read = await readVersioned(asker, place, signal);
  if (read.data === undefined) {
    throw new QuorateError('server-error', `there is no secret at ${path}`, {
      hint: `Write the first value yourself: ${serverCli()} kv put ${path} NAME=VALUE`,
    });
  }
  const { warn } = context.output;
  const provide = kvProvider({
    ...{ asker, wishes, warn, templates: new Map(), fileWishes: [] },
    folder: () => PrivateFolder.make(context.env),
  });
  let job: Job | undefined;
  let env: Readonly<Record<string, string>> = {};
  const start = async ({ variables }: Grant): Promise<Job> => {
    env = jobEnvironment(await context.programEnvironment(), variables);
    if (signal.aborted) throw new QuorateError('cancelled', 'interrupted before the program was started');
    job = await context.startJob({ command: words, env, cwd: context.cwd, capture: LARGEST });
    return job;
  };
  const finish = async (program: JobEnd): Promise<number> => {
    const printed = (await job?.output) ?? new Uint8Array();
    try {
      const fields = newFields(words[0] ?? '', program, printed);
      if (hasFields(read.data, fields)) {
        throw new QuorateError('program-failed', `the program printed values that ${path} has already`, {
          hint: 'Nothing was written. Did it make a new one?',
        });
      }
      const store = (): Promise<number> => storeFields(asker, place, read, fields);
      return await context.output.progress('storing the new value', store).catch(async (error: unknown) => {
        if (!isQuorateError(error)) throw error;
        const isUnknown = error.code === 'outcome-unknown';
        const left = isUnknown
          ? `Revoke neither value before you have looked: ${serverCli()} kv get ${path}. If the new one is not there, run this again.`
          : await takeBack(context, undo, env, printed);
        throw new QuorateError(error.code, error.message, { hint: left });
      });
    } finally {
      printed.fill(0);
    }
  };
  return runWith<Grant, number>({
    ...{ onExpiry: 'ignore', start, startAgain: start, warn, cancelling },
    acquire: () => provide({ signal }),
    retire: () => Promise.resolve(),
    finish: ({ program }) => finish(program),
    takeSignals: context.takeSignals,
  });
}

/** @throws QuorateError `program-failed`. */
function newFields(name: string, { status, signal }: JobEnd, printed: Uint8Array): Readonly<Record<string, unknown>> {
  const hint = 'Nothing was written. If it has made a new value, revoke that where it was made.';
  if (status !== 0) {
    const how = status === null ? `was ended by ${signal ?? 'a signal'}` : `failed with status ${status}`;
    throw new QuorateError('program-failed', `${name} ${how}`, { hint });
  }
  const fields = parseFields(printed);
  if (fields !== undefined) return fields;
  throw new QuorateError('program-failed', `${name} did not print the fields of a new value as one JSON object`, {
    hint: `${hint} It has to print something like {"api-key": "..."} and nothing else, without fields that are empty or null.`,
  });
}

/** @returns what became of a new value that is not stored. */
async function takeBack(
  context: Context,
  undo: string | undefined,
  env: Readonly<Record<string, string>>,
  printed: Uint8Array,
): Promise<string> {
  const left = 'The new value is not stored, and still valid: revoke it where it was made, then run this again.';
  if (undo === undefined) return `${left} With --undo PROGRAM, quorate has that done.`;
  const text = new Secret(printed);
  try {
    const input = { descriptor: 0, text };
    // What it prints may be secret too.
    const job = await context.startJob({ command: [undo], env, cwd: context.cwd, input, capture: 0 });
    const { status } = await job.ended;
    if (status === 0) return `${undo} has taken the new value back. Run this again.`;
    return `${undo} failed. ${left}`;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return `${error.message}. ${left}`;
  } finally {
    text.wipe();
  }
}
