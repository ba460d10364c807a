import { closeSync, fstatSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';
import type { Secret } from '../../core/secret.ts';

type Level = 'debug' | 'info' | 'warn' | 'error';
export type PluginLogger = (
  level: Level,
  message: string,
  fields?: Readonly<Record<string, string | number | boolean>>,
) => void;

/**
 * Formats a log line as go-plugin's host reads it from standard error: JSON with `@level`, `@message` and `@timestamp`.
 * The timestamp needs exactly six fractional digits; otherwise OpenBao logs the whole line at debug level, which is
 * normally hidden. Control characters are escaped, so that an HSM token's label cannot drive a terminal.
 */
export function formatPluginLogLine(
  level: Level,
  text: string,
  fields: Readonly<Record<string, string | number | boolean>> = {},
  now = new Date(),
): string {
  const timestamp = now.toISOString().replace(/\.(\d{3})Z$/, '.$1000Z');
  const entry = { '@level': level, '@message': text, '@timestamp': timestamp, ...fields };
  return `${JSON.stringify(entry).replace(/[\u007f-\u009f]/g, ' ')}\n`;
}

let log = 2;

/** Sets the descriptor of the server's log, for use after standard error is redirected. */
export function setLogDescriptor(descriptor: number): void {
  log = descriptor;
}

/** Writes synchronously to the server's log. Ignores errors, because the server may have exited. */
export const writeToServerLog: PluginLogger = (level, text, fields) => {
  try {
    writeSync(log, formatPluginLogLine(level, text, fields));
  } catch {
    // EPIPE, or EAGAIN if the server is not reading.
  }
};

/** Standard error, to which libraries write. The server shows non-JSON lines from it only at debug level. */
const STDERR = 2;
const FORWARD_INTERVAL_MS = 1_000;
/** Limits per forwarding interval, so that a library that traces its calls cannot flood the log. */
const [MAX_FORWARDED_BYTES, MAX_FORWARDED_LINES, MAX_LINE_CHARACTERS] = [16 << 10, 20, 400];

/**
 * Forwards the output of vendors' libraries to the server's log, in the format that the server displays. Drops lines
 * that contain a PIN, as call traces do.
 * @param file replaces standard error from now on.
 * @param readPins returns the current PINs, which are wiped after use.
 * @returns a function that flushes the remaining output, to call at exit.
 */
export function logPkcs11LibraryOutput(file: string, log: PluginLogger, readPins: () => readonly Secret[]): () => void {
  closeSync(STDERR);
  // The file gets the lowest free descriptor, which is now 2.
  openSync(file, 'a+', 0o600);
  const forward = (): void => {
    const { size } = fstatSync(STDERR);
    if (size === 0) return;
    const bytes = Buffer.alloc(Math.min(size, MAX_FORWARDED_BYTES));
    readSync(STDERR, bytes, 0, bytes.length, 0);
    ftruncateSync(STDERR, 0);
    const currentPins = readPins();
    const lines = bytes
      .toString()
      .split('\n')
      .filter((line) => line.trim() !== '');
    for (const line of lines.slice(0, MAX_FORWARDED_LINES)) {
      if (!currentPins.some((pin) => containsPin(line, pin)))
        log('info', `from a PKCS#11 library: ${line.slice(0, MAX_LINE_CHARACTERS)}`);
    }
    if (lines.length > MAX_FORWARDED_LINES || size > MAX_FORWARDED_BYTES)
      log('info', 'from a PKCS#11 library: further output was omitted');
    bytes.fill(0);
    for (const pin of currentPins) pin.wipe();
  };
  setInterval(forward, FORWARD_INTERVAL_MS).unref();
  return forward;
}

/** Reports whether a line contains a PIN, as text or as hexadecimal in any grouping. */
function containsPin(line: string, pin: Secret): boolean {
  const digits = line.replace(/0x|[^\da-f]/gi, '').toLowerCase();
  return pin.expose((value) => {
    const bytes = Buffer.from(value);
    const found = Buffer.from(line).includes(bytes) || digits.includes(bytes.toString('hex'));
    bytes.fill(0);
    return found;
  });
}
