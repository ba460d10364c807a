import { isUtf8 } from 'node:buffer';
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { PinSource } from './configuration.ts';
import type { Environment } from '../../core/programs/run.ts';

/** The maximum size of a PIN source. */
export const MAX_PIN_BYTES = 1024;
const GROUP_AND_WORLD_BITS = 0o077;

/**
 * Reads the current PIN from its source. The caller wipes it. Synchronous, like all code in an HSM token's thread.
 * @throws QuorateError `file-missing`, `file-mode`, `file-invalid`, `pin-unusable`; never with any part of the PIN.
 */
export function readPin(source: PinSource, env: Environment): Secret {
  return validateHsmPin(readPinSource(source, env), describePinSource(source));
}

/**
 * Extracts the PIN from a source's content: removes one trailing line ending, and rejects anything else ambiguous. All
 * sources use this rule, so that an HSM token always receives the same PIN that was set.
 * @param content is wiped.
 * @param source the source's name, for messages.
 * @throws QuorateError `pin-unusable` if the PIN is empty, is not UTF-8, or contains a control character such as a
 * second line ending.
 */
export function validateHsmPin(content: Secret, source: string): Secret {
  try {
    return content.expose((bytes) => {
      const pin = bytes.subarray(0, lengthWithoutLineEnd(bytes));
      const problem = pin.length === 0 ? 'contains no PIN' : findPinProblem(pin);
      if (problem === undefined) return new Secret(pin);
      throw new QuorateError('pin-unusable', `${source} ${problem}`, {
        hint: 'Nothing was sent to the HSM token. A PIN must be one line of text. To create a PIN file: printf %s PIN > FILE',
      });
    });
  } finally {
    content.wipe();
  }
}

function lengthWithoutLineEnd(bytes: Uint8Array): number {
  if (bytes.at(-1) !== 0x0a) return bytes.length;
  return bytes.at(-2) === 0x0d ? bytes.length - 2 : bytes.length - 1;
}

function findPinProblem(pin: Uint8Array): string | undefined {
  // U+FFFD replaces invalid UTF-8 in sources that are available only as text, such as the environment.
  if (!isUtf8(pin) || Buffer.from(pin.buffer, pin.byteOffset, pin.length).includes('\ufffd')) {
    return 'is not valid UTF-8, so the HSM token would receive a different PIN';
  }
  const isControl = (byte: number, index: number): boolean =>
    byte < 0x20 || byte === 0x7f || (byte < 0xa0 && pin[index - 1] === 0xc2);
  return pin.some(isControl)
    ? 'contains a second line or a control character, which is not allowed in a PIN'
    : undefined;
}

function readPinSource(source: PinSource, env: Environment): Secret {
  switch (source.kind) {
    case 'stanza':
      return Secret.fromText(source.pin);
    case 'environment':
      return Secret.fromText(env[source.name] ?? '');
    case 'file':
      return readFile(source.path, env);
  }
}

function describePinSource(source: PinSource): string {
  if (source.kind === 'file') return source.path;
  return source.kind === 'environment' ? `the environment variable ${source.name}` : 'pin';
}

/**
 * Reports whether a file is a systemd credential. systemd protects these with an ACL that appears as group read
 * permission.
 */
export function isSystemdCredential(path: string, env: Environment): boolean {
  const folder = env['CREDENTIALS_DIRECTORY'] ?? '';
  return folder !== '' && dirname(resolve(path)) === resolve(folder);
}

function readFile(path: string, env: Environment): Secret {
  const buffer = Buffer.allocUnsafeSlow(MAX_PIN_BYTES + 1);
  let file: number | undefined;
  try {
    // A FIFO without a writer must not block the HSM token's thread.
    file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const stat = fstatSync(file);
    if (!stat.isFile()) throw new QuorateError('file-invalid', `the PIN file ${path} is not a regular file`);
    if ((stat.mode & GROUP_AND_WORLD_BITS) !== 0 && !isSystemdCredential(path, env)) {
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
