import { fsync, write } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isatty } from 'node:tty';
import { promisify } from 'node:util';
import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';

/** The destination of a requested secret: standard output or another descriptor, by default never a terminal. */
export interface SecretOutput {
  /**
   * Rejects a terminal early, before any prompt for a card. A displayed secret would be exposed to scrollback,
   * recordings and bystanders.
   * @throws QuorateError `terminal-refused`.
   */
  refuseTerminal(): void;
  /**
   * Writes the secret without a stream, which would keep a copy.
   * @throws QuorateError `terminal-refused`; `file-invalid` if the reader has closed the pipe or the disk is full.
   */
  write(secret: Secret): Promise<void>;
}

const WRITE_RETRY_DELAY_MS = 10;

/** @param options.terminal whether the user asked to see the secret on the terminal. */
export function createSecretOutput(
  descriptor = 1,
  { terminal = false }: { readonly terminal?: boolean } = {},
): SecretOutput {
  const refuseTerminal = (): void => {
    if (terminal || !isatty(descriptor)) return;
    throw new QuorateError('terminal-refused', 'refusing to write a secret to a terminal', {
      hint: 'Pipe the output to a program, or write it to a new file with --output.',
    });
  };
  return {
    refuseTerminal,
    async write(secret) {
      refuseTerminal();
      const copy = secret.expose((bytes) => {
        const buffer = Buffer.allocUnsafeSlow(bytes.length);
        buffer.set(bytes);
        return buffer;
      });
      try {
        await writeAll(descriptor, copy);
      } finally {
        copy.fill(0);
      }
      // Sync a file. This fails for a pipe, which is harmless.
      await promisify(fsync)(descriptor).catch(() => undefined);
    },
  };
}

async function writeAll(descriptor: number, bytes: Buffer): Promise<void> {
  let offset = 0;
  while (offset < bytes.length) {
    try {
      const { bytesWritten } = await promisify(write)(descriptor, bytes, offset, bytes.length - offset, null);
      offset += bytesWritten;
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
      if (code !== 'EAGAIN')
        throw new QuorateError(
          'file-invalid',
          `${descriptor === 1 ? 'standard output' : `descriptor ${descriptor}`} could not be written: ${code}`,
        );
      await sleep(WRITE_RETRY_DELAY_MS);
    }
  }
}
