import { isUtf8 } from 'node:buffer';
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { PinSource } from './configuration.ts';
import type { Environment } from '../../core/programs/run.ts';

/** The most bytes that a source of a PIN may have. */
export const MAX_PIN_BYTES = 1024;
const OTHERS = 0o077;

/**
 * The PIN as its source has it now; the caller wipes it. Synchronous, as all that a token's thread does.
 * @throws QuorateError `file-missing`, `file-mode`, `file-invalid`, `pin-unusable`; never with a byte of the PIN.
 */
export function readPin(source: PinSource, env: Environment): Secret {
  return validateHsmPin(fromSource(source, env), describe(source));
}

/**
 * What a source holds as a PIN, by the one rule for all of them, so that a token is given by everybody what it was once
 * set to: without the end of line that an editor adds. All else that could be read in two ways is none.
 * @param held is wiped. @param source for the message.
 * @throws QuorateError `pin-unusable` when it is empty, not UTF-8, or holds a control character, such as a second end of
 *   line.
 */
export function validateHsmPin(held: Secret, source: string): Secret {
  try {
    return held.expose((bytes) => {
      const pin = bytes.subarray(0, withoutLineEnd(bytes));
      const why = pin.length === 0 ? 'contains no PIN' : findPinProblem(pin);
      if (why === undefined) return new Secret(pin);
      throw new QuorateError('pin-unusable', `${source} ${why}`, {
        hint: 'Nothing was sent to the HSM token. A PIN must be one line of text. To create a PIN file: printf %s PIN > FILE',
      });
    });
  } finally {
    held.wipe();
  }
}

function withoutLineEnd(bytes: Uint8Array): number {
  if (bytes.at(-1) !== 0x0a) return bytes.length;
  return bytes.at(-2) === 0x0d ? bytes.length - 2 : bytes.length - 1;
}

function findPinProblem(pin: Uint8Array): string | undefined {
  // U+FFFD stands for what was not UTF-8 where only its text is to be had, as in the environment.
  if (!isUtf8(pin) || Buffer.from(pin.buffer, pin.byteOffset, pin.length).includes('\ufffd')) {
    return 'is not valid UTF-8, so the HSM token would receive a different PIN';
  }
  const isControl = (byte: number, at: number): boolean =>
    byte < 0x20 || byte === 0x7f || (byte < 0xa0 && pin[at - 1] === 0xc2);
  return pin.some(isControl)
    ? 'contains a second line or a control character, which is not allowed in a PIN'
    : undefined;
}

function fromSource(source: PinSource, env: Environment): Secret {
  switch (source.kind) {
    case 'stanza':
      return Secret.fromText(source.pin);
    case 'environment':
      return Secret.fromText(env[source.name] ?? '');
    case 'file':
      return readFile(source.path, env);
  }
}

function describe(source: PinSource): string {
  if (source.kind === 'file') return source.path;
  return source.kind === 'environment' ? `the environment variable ${source.name}` : 'pin';
}

/** Whether systemd gives a file: it guards those itself, with an access list that shows as the group's right to read. */
export function isSystemdCredential(path: string, env: Environment): boolean {
  const folder = env['CREDENTIALS_DIRECTORY'] ?? '';
  return folder !== '' && dirname(resolve(path)) === resolve(folder);
}

function readFile(path: string, env: Environment): Secret {
  const buffer = Buffer.allocUnsafeSlow(MAX_PIN_BYTES + 1);
  let file: number | undefined;
  try {
    // A FIFO that nobody writes to must not hang the token.
    file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const stat = fstatSync(file);
    if (!stat.isFile()) throw new QuorateError('file-invalid', `the PIN file ${path} is not a regular file`);
    if ((stat.mode & OTHERS) !== 0 && !isSystemdCredential(path, env)) {
      const mode = (stat.mode & 0o777).toString(8);
      throw new QuorateError(
        'file-mode',
        `the PIN file ${path} can be read by other users (mode ${mode}): run chmod 600`,
      );
    }
    const length = readSync(file, buffer, 0, buffer.length, 0);
    if (length > MAX_PIN_BYTES)
      throw new QuorateError('file-invalid', `the PIN file ${path} is larger than ${MAX_PIN_BYTES} bytes`);
    return new Secret(buffer.subarray(0, length));
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
    if (code === 'ENOENT') throw new QuorateError('file-missing', `the PIN file ${path} does not exist`);
    throw new QuorateError('file-invalid', `the PIN file ${path} cannot be read (${code})`);
  } finally {
    buffer.fill(0);
    if (file !== undefined) closeSync(file);
  }
}
