import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { runProgram } from '../../credentials/cli/run-program.ts';
import { fetchMissingCapabilities } from '../../vault/auth/capabilities.ts';
import { EXIT, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { ChildProcessGroupExit } from '../../core/programs/child-process-group.ts';
import { Secret } from '../../core/secret.ts';
import type { JobVaultLogin } from '../../credentials/login.ts';
import { createKvSecretProvider } from '../../credentials/providers/kv.ts';
import { parseSecretSelector } from '../../credentials/parse-secret-references.ts';
import { findKvMount } from '../../vault/kv/mounts.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { type VaultRequester, readKvV2Entry, type KvV2Entry, type KvV2Location } from '../../vault/kv/check-and-set.ts';
import { assertRotationChangesSecret, parseSecretFields, storeSecretFields } from '../store-rotated-secret.ts';

/** The servers accept no larger value. */
const MAX_SECRET_BYTES = 1 << 20;

/** `quorate secrets rotate PATH -- CMD...`: runs a program that generates a new secret value, and stores the value. */
export const command = defineCommand({
  arguments: [
    { name: 'PATH', description: "the secret's path, as for bao kv get" },
    {
      name: 'CMD',
      variadic: true,
      description: 'the rotation program, after --: it generates a new secret value and prints the fields as JSON',
    },
  ],
  options: {
    kv: {
      value: 'PATH#FIELD=NAME',
      repeat: true,
      description: 'KV fields to pass to the rotation program, as with quorate exec --kv (default: all fields of PATH)',
    },
    undo: {
      value: 'PROGRAM',
      description:
        "a program that revokes the new value if storing fails; reads the rotation program's output on standard input",
    },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate secrets rotate secret/stripe --undo ./revoke-key -- ./new-key',
      text: 'updates only the fields that ./new-key prints, such as {"api-key": "..."}',
    },
  ],
  async run(context, values, [path = '', ...programArguments]) {
    const selectors = values.kv?.map((one) => parseSecretSelector(one)) ?? [
      { path, field: undefined, name: undefined },
    ];
    let secret: RotatedSecret | undefined;
    await runProgram(context, values, {
      command: programArguments,
      onExpiry: 'ignore',
      capture: MAX_SECRET_BYTES,
      providers: [
        async (run) => {
          secret = await openSecret(run.login, path, context.signal);
          return createKvSecretProvider({ selectors, templates: new Map(), isWatched: false }, run);
        },
      ],
      async afterExit(job, exit, env) {
        const stdout = (await job.output) ?? new Uint8Array();
        try {
          if (secret === undefined)
            throw new QuorateError('bug', 'the rotation program exited before quorate had read the secret to rotate');
          const fields = parseProgramOutput(programArguments[0] ?? '', exit, stdout);
          const version = await storeOrUndo(context, secret, fields, () =>
            runUndoProgram(context, values.undo, env, stdout),
          );
          context.output.result({ path, version }, () => [`rotated  ${path}, version ${version}`]);
        } finally {
          stdout.fill(0);
        }
      },
    });
    return EXIT.done;
  },
});

interface RotatedSecret {
  readonly session: VaultRequester;
  readonly path: string;
  readonly location: KvV2Location;
  readonly read: KvV2Entry;
}

/** Reads the secret, and checks that it can be written, before the rotation program creates a value. */
async function openSecret(
  { session, current }: JobVaultLogin,
  path: string,
  signal: AbortSignal,
): Promise<RotatedSecret> {
  const location = await resolveKvLocation(session, path, signal);
  const dataPath = `${location.mount}/data/${location.path}`;
  const missingCapabilities = await fetchMissingCapabilities(current.session, [[dataPath, 'read', 'update']], {
    reading: false,
    signal,
  });
  if (missingCapabilities.length > 0) {
    throw new QuorateError('denied', `this token may not write ${path}, so the rotation program was not started`, {
      hint: `The token needs: path "${dataPath}" { capabilities = ["read", "update"] }`,
    });
  }
  // This read precedes the read for the program's variables, so a write in between fails the check-and-set.
  const read = await readKvV2Entry(session, location, signal);
  if (read.data !== undefined) return { session, path, location, read };
  throw new QuorateError('server-error', `there is no secret at ${path}`, {
    hint: `Create the secret first: ${getVaultCliName()} kv put ${path} NAME=VALUE`,
  });
}

async function resolveKvLocation(requester: VaultRequester, path: string, signal: AbortSignal): Promise<KvV2Location> {
  const { mount, isVersioned } = await findKvMount(requester, path, { signal });
  const rest = path.slice(mount.length + 1);
  if (rest === '' || rest.endsWith('/')) throw new QuorateError('usage', 'PATH must name a secret, not a folder');
  if (isVersioned) return { mount, path: rest };
  throw new QuorateError(
    'server-unsupported',
    `${mount} is a KV version 1 engine, which does not support check-and-set`,
    {
      hint: `Upgrade it to version 2: ${getVaultCliName()} kv enable-versioning ${mount}`,
    },
  );
}

/**
 * Stores the new fields.
 * @param undo revokes a value that was not stored, and describes the result.
 * @returns the new version.
 */
async function storeOrUndo(
  context: CommandContext,
  { session, path, location, read }: RotatedSecret,
  fields: Readonly<Record<string, unknown>>,
  undo: () => Promise<string>,
): Promise<number> {
  assertRotationChangesSecret(path, read.data, fields);
  try {
    return await context.output.progress('storing the new value', () =>
      storeSecretFields(session, location, read, fields),
    );
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    const hint =
      error.code === 'outcome-unknown'
        ? `Check which value is stored before revoking either: ${getVaultCliName()} kv get ${path}. If the new value is not stored, run this command again.`
        : await undo();
    throw new QuorateError(error.code, error.message, { hint });
  }
}

/**
 * Parses the rotation program's output.
 * @throws QuorateError `program-failed`.
 */
function parseProgramOutput(
  name: string,
  { status, signal }: ChildProcessGroupExit,
  stdout: Uint8Array,
): Readonly<Record<string, unknown>> {
  const hint =
    'Nothing was written. If the rotation program created a new value, revoke it in the system that issued it.';
  if (status !== 0) {
    const failure = status === null ? `was terminated by ${signal ?? 'a signal'}` : `failed with status ${status}`;
    throw new QuorateError('program-failed', `${name} ${failure}`, { hint });
  }
  const fields = parseSecretFields(stdout);
  if (fields !== undefined) return fields;
  throw new QuorateError('program-failed', `${name} did not print the fields of a new value as one JSON object`, {
    hint: `${hint} The program must print only an object like {"api-key": "..."}, with no empty or null fields.`,
  });
}

/**
 * Runs the `--undo` program, if any.
 * @returns a hint that describes the state of the value that was not stored.
 */
async function runUndoProgram(
  context: CommandContext,
  undo: string | undefined,
  env: Readonly<Record<string, string>>,
  stdout: Uint8Array,
): Promise<string> {
  const notStoredHint =
    'The new value was not stored and is still valid: revoke it in the system that issued it, then run this command again.';
  if (undo === undefined) return `${notStoredHint} Use --undo PROGRAM to automate the revocation.`;
  const text = new Secret(stdout);
  try {
    const input = { descriptor: 0, text };
    // Discard its output, which may also be secret.
    const job = await context.startJob({ command: [undo], env, cwd: context.cwd, input, capture: 0 });
    const { status } = await job.ended;
    if (status === 0) return `${undo} revoked the new value. Run this command again.`;
    return `${undo} failed. ${notStoredHint}`;
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return `${error.message}. ${notStoredHint}`;
  } finally {
    text.wipe();
  }
}
