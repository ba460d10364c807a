import { closeSync, fstatSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';
import type { Secret } from '../../core/secret.ts';

type Level = 'debug' | 'info' | 'warn' | 'error';
export type PluginLogger = (
  level: Level,
  message: string,
  fields?: Readonly<Record<string, string | number | boolean>>,
) => void;

/**
 * One line of the server's log, as go-plugin's host reads it from standard error: JSON with `@level`, `@message`
 * and `@timestamp` (exactly six fractional digits; with any others OpenBao logs the whole line at debug, where
 * nobody sees it). Control characters are escaped, so that no label of a token steers a terminal.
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

/** Tells where the server's log is, when standard error is no longer that. */
export function setLogDescriptor(descriptor: number): void {
  log = descriptor;
}

/** Writes to the server's log at once. The server may be gone: then nobody is left to read it. */
export const writeToServerLog: PluginLogger = (level, text, fields) => {
  try {
    writeSync(log, formatPluginLogLine(level, text, fields));
  } catch {
    // EPIPE, or EAGAIN where the server does not read.
  }
};

/** Standard error, to which libraries write: the server shows lines there that are not JSON only when it debugs. */
const STDERR = 2;
const FORWARD_INTERVAL_MS = 1_000;
/** Of what is written between two looks: a library that traces its calls must not drown all else. */
const [BYTES, LINES, CHARACTERS] = [16 << 10, 20, 400];

/**
 * Has everything that the libraries of vendors print put into the server's log, in the form that it shows. Lines with a
 * PIN in them, as traces of calls have, are left out.
 * @param file takes the place of standard error from now on. @param pins as they are now; wiped.
 * @returns what logs the rest, for the end.
 */
export function logPkcs11LibraryOutput(file: string, log: PluginLogger, pins: () => readonly Secret[]): () => void {
  closeSync(STDERR);
  // It gets the lowest number that is free.
  openSync(file, 'a+', 0o600);
  const forward = (): void => {
    const { size } = fstatSync(STDERR);
    if (size === 0) return;
    const bytes = Buffer.alloc(Math.min(size, BYTES));
    readSync(STDERR, bytes, 0, bytes.length, 0);
    ftruncateSync(STDERR, 0);
    const held = pins();
    const lines = bytes
      .toString()
      .split('\n')
      .filter((line) => line.trim() !== '');
    for (const line of lines.slice(0, LINES)) {
      if (!held.some((pin) => containsPin(line, pin)))
        log('info', `from a PKCS#11 library: ${line.slice(0, CHARACTERS)}`);
    }
    if (lines.length > LINES || size > BYTES) log('info', 'from a PKCS#11 library: more lines, which were left out');
    bytes.fill(0);
    for (const pin of held) pin.wipe();
  };
  setInterval(forward, FORWARD_INTERVAL_MS).unref();
  return forward;
}

/** Whether a line has a PIN in it, as text or in hexadecimal, however that is grouped. */
function containsPin(line: string, pin: Secret): boolean {
  const digits = line.replace(/0x|[^\da-f]/gi, '').toLowerCase();
  return pin.expose((value) => {
    const bytes = Buffer.from(value);
    const found = Buffer.from(line).includes(bytes) || digits.includes(bytes.toString('hex'));
    bytes.fill(0);
    return found;
  });
}
