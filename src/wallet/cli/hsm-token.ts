import { join } from 'node:path';
import * as v from 'valibot';
import type { CommandContext } from '../../cli/command-context.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { createFileAtomically, readTextFile } from '../../core/files/files.ts';
import type { HsmToken } from '../../hsm/pkcs11/token.ts';
import type { OutOfProcessPkcs11Session } from '../../hsm/pkcs11/ipc-messages.ts';
import type { hsmTokenOptions } from '../../hsm/cli/open-session.ts';
import type { HsmPinOptionValues } from '../../hsm/cli/pin-options.ts';

/** Schema of the file in a node's folder that identifies the HSM token with its keys. Contains no secret. */
const schema = v.strictObject({
  module: v.pipe(v.string(), v.regex(/^\//)),
  serial: v.string(),
  label: v.string(),
});
type NodeHsmToken = v.InferOutput<typeof schema>;

/** The options that select an HSM token. */
export type HsmTokenOptionValues = Partial<Record<keyof typeof hsmTokenOptions, string>>;

const getTokenFilePath = (home: string): string => join(home, 'token.json');

/**
 * Returns the HSM token with the keys of the node in `home`, or undefined if the keys are in files.
 * @throws QuorateError `file-invalid`.
 */
export async function readNodeHsmToken(home: string): Promise<NodeHsmToken | undefined> {
  const text = await readTextFile(getTokenFilePath(home)).catch((error: unknown) => {
    if (isQuorateError(error, 'file-missing')) return undefined;
    throw error;
  });
  if (text === undefined) return undefined;
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), schema), text);
  if (result.success) return result.output;
  throw new QuorateError(
    'file-invalid',
    `${getTokenFilePath(home)} is invalid: it does not identify the HSM token with this node's keys`,
    {
      hint: 'Restore the file, or enroll the node again with quorate shares enroll.',
    },
  );
}

/**
 * Records which HSM token has the node's keys.
 * @throws QuorateError `file-exists` if another token is recorded.
 */
export async function saveNodeHsmToken(home: string, token: NodeHsmToken): Promise<void> {
  const recordedToken = await readNodeHsmToken(home);
  if (recordedToken === undefined) {
    await createFileAtomically(getTokenFilePath(home), `${JSON.stringify(token)}\n`);
    return;
  }
  if (recordedToken.module === token.module && recordedToken.serial === token.serial) return;
  throw new QuorateError('file-exists', `the node in ${home} already has its keys in another HSM token`, {
    hint: 'Use the HSM token that the node was enrolled with. For another MPC node, use a separate --home folder.',
  });
}

/**
 * Opens a logged-in read-write session that lasts until `close`, and returns the token that `tokenOptions` selected.
 * @throws QuorateError as `withHsmSession`.
 */
export async function openNodeHsmSession(
  context: CommandContext,
  tokenOptions: HsmTokenOptionValues,
  pin: HsmPinOptionValues,
): Promise<{ readonly session: OutOfProcessPkcs11Session; readonly token: NodeHsmToken; readonly close: () => void }> {
  const { withHsmSession } = await import('../../hsm/cli/open-session.ts');
  return new Promise((resolve, reject) => {
    const holdSessionOpen = (
      session: OutOfProcessPkcs11Session,
      { path }: { readonly path: string },
      hsmToken: HsmToken,
    ): Promise<void> =>
      new Promise((close) => {
        resolve({ session, token: { module: path, serial: hsmToken.serial, label: hsmToken.label }, close });
      });
    withHsmSession(
      context,
      { ...tokenOptions, ...resolvePinSource(context, pin) },
      { write: true },
      holdSessionOpen,
    ).catch(reject);
  });
}

type NodeHsmSession = Awaited<ReturnType<typeof openNodeHsmSession>>;
const sharedSessions = new WeakMap<
  CommandContext,
  Map<string, { readonly opening: Promise<NodeHsmSession>; users: number }>
>();

/** Like `openNodeHsmSession`, with one session for all of a command's wallets: a PIN may be readable only once. */
export async function openSharedNodeHsmSession(
  context: CommandContext,
  token: NodeHsmToken,
  pin: HsmPinOptionValues,
): Promise<NodeHsmSession> {
  const sessions =
    sharedSessions.get(context) ?? new Map<string, { readonly opening: Promise<NodeHsmSession>; users: number }>();
  sharedSessions.set(context, sessions);
  const key = `${token.serial} ${token.module}`;
  const shared = sessions.get(key) ?? { opening: openNodeHsmSession(context, token, pin), users: 0 };
  sessions.set(key, shared);
  shared.users += 1;
  const opened = await shared.opening;
  const close = (): void => {
    shared.users -= 1;
    if (shared.users > 0) return;
    sessions.delete(key);
    opened.close();
  };
  return { ...opened, close };
}

function resolvePinSource({ env }: CommandContext, pin: HsmPinOptionValues): HsmPinOptionValues {
  const hasPinOption = [pin['pin-file'], pin['pin-fd'], pin['pin-credential']].some((one) => one !== undefined);
  if (hasPinOption) return pin;
  const file = env['QUORATE_PIN_FILE'];
  if (file !== undefined && file !== '') return { ...pin, 'pin-file': file };
  return (env['CREDENTIALS_DIRECTORY'] ?? '') === '' ? pin : { ...pin, 'pin-credential': 'quorate-pin' };
}
