import { QuorateError } from '../errors.ts';
import { isPgpMessage, decodePgpMessage } from '../openpgp/message.ts';
import { findTerminalDevicePath } from '../platform/inspect-file-descriptors.ts';
import { Secret } from '../secret.ts';
import type { Environment, SubprocessRunner, SubprocessResult } from './run.ts';

export interface GpgOptions {
  /** An alternative GnuPG home. Its path must be short, because it contains the agent's socket. */
  readonly home?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The parts of GnuPG (2.2 or later) that quorate uses, with the user's own agent, passphrase prompt and smart cards. */
export interface GpgCli {
  /**
   * Reports whether the input looks like an encrypted message rather than a plaintext share; see openpgp/message.ts.
   */
  isMessage(input: Uint8Array): boolean;
  /**
   * Decrypts a message (in any form that `decodePgpMessage` accepts) in memory. Has no timeout, because the user may
   * need to find a card and enter a PIN.
   * @throws QuorateError `share-undecryptable` (no matching key, wrong PIN, card missing, corrupt, no integrity
   * protection), `cancelled` (by the user or the signal), `program-missing`, `program-failed`.
   */
  decrypt(message: Uint8Array, options?: GpgOptions): Promise<Secret>;
}

const PROGRAM = 'gpg';
const MAX_PLAINTEXT_BYTES = 16 << 10;
const STATUS_PREFIX = '[GNUPG:] ';

/** Codes of libgpg-error, the low 16 bits of what gpg reports. */
const GPG_ERROR = {
  badPassphrase: [11, 31, 87],
  noSecretKey: [17],
  cancelled: [99, 198, 114],
  timeout: [62],
  noPinentry: [85, 86],
  noAgent: [77, 78],
  checksum: [10],
  card: [108, 109, 110, 111, 112, 119, 120, 123],
} as const;

/** Creates a `GpgCli` that runs gpg through `run`. */
export function createGpgCli(run: SubprocessRunner, env: Environment): GpgCli {
  const common = (options: GpgOptions): Pick<Parameters<SubprocessRunner>[0], 'program' | 'env' | 'signal'> => ({
    program: PROGRAM,
    // gpg's standard input is not the terminal, so the agent must be told where to prompt.
    env: env['GPG_TTY'] === undefined ? { GPG_TTY: findTerminalDevicePath() } : {},
    signal: options.signal,
  });
  const home = (options: GpgOptions): readonly string[] =>
    options.home === undefined ? [] : ['--homedir', options.home];

  return {
    isMessage: isPgpMessage,

    async decrypt(message, options = {}) {
      const result = await run({
        ...common(options),
        // No --quiet: it would hide why a key failed. No --batch: it would forbid smart card prompts. The plaintext
        // goes to memory, never to a file.
        args: [...home(options), '--no-tty', '--status-fd', '2', '--output', '-', '--decrypt'],
        stdin: decodePgpMessage(message),
        limit: MAX_PLAINTEXT_BYTES,
        statuses: 'any',
      });
      try {
        const status = parseStatusLines(result);
        if (result.status !== 0 || !status.some(([word]) => word === 'DECRYPTION_OKAY'))
          throw createDecryptionError(status);
        return new Secret(result.stdout);
      } finally {
        result.stdout.fill(0);
      }
    },
  };
}

type StatusLine = readonly [word: string, ...rest: string[]];

/** Parses gpg's machine-readable status lines (doc/DETAILS in its source). Its other messages are localised. */
function parseStatusLines({ stderr }: SubprocessResult): readonly StatusLine[] {
  return stderr
    .split('\n')
    .filter((line) => line.startsWith(STATUS_PREFIX))
    .map((line) => {
      const [word = '', ...rest] = line.slice(STATUS_PREFIX.length).split(' ');
      return [word, ...rest];
    });
}

function createDecryptionError(status: readonly StatusLine[]): QuorateError {
  const hasStatus = (word: string): boolean => status.some(([first]) => first === word);
  const codes = status
    .filter(([word]) => word === 'ERROR' || word === 'FAILURE')
    .map((line) => Number(line.at(-1)) & 0xffff);
  const hasErrorCode = (kind: keyof typeof GPG_ERROR): boolean =>
    codes.some((code) => (GPG_ERROR[kind] as readonly number[]).includes(code));
  const undecryptable = (message: string, hint: string): QuorateError =>
    new QuorateError('share-undecryptable', message, { hint });

  if (hasErrorCode('cancelled')) return new QuorateError('cancelled', 'passphrase or PIN entry was cancelled');
  if (hasErrorCode('badPassphrase'))
    return undecryptable(
      'the passphrase or PIN was wrong',
      'A card locks after a few wrong PINs. Run `gpg --card-status` to see how many attempts are left.',
    );
  if (hasErrorCode('noPinentry'))
    return undecryptable(
      'gpg could not ask for the passphrase',
      'Install a pinentry for this terminal, and set `GPG_TTY=$(tty)`.',
    );
  if (hasErrorCode('card'))
    return undecryptable(
      'the smart card could not be used',
      'Insert the card, check that `gpg --card-status` shows it, and try again.',
    );
  if (hasErrorCode('timeout')) return undecryptable('the passphrase prompt timed out', 'Try again.');
  if (hasErrorCode('noAgent'))
    return undecryptable(
      'gpg-agent could not be started',
      'Check that you own the GnuPG home folder and that its path is not too long.',
    );
  if (hasErrorCode('noSecretKey') || hasStatus('NO_SECKEY'))
    return undecryptable(
      'gpg does not have the secret key for this message',
      'Insert the smart card with the key, specify the GnuPG home that has the key, or use the encrypted share file that has your name in its file name.',
    );
  if (hasStatus('DECRYPTION_OKAY'))
    return undecryptable(
      'gpg decrypted the message, but found extra data after it',
      'Use the original encrypted file, as the ceremony wrote it.',
    );
  // DECRYPTION_INFO is printed once the session key is known, so the private key was correct.
  if (hasStatus('BADMDC') || hasStatus('DECRYPTION_INFO') || hasErrorCode('checksum'))
    return undecryptable(
      'the message is damaged, or was modified',
      'Use the original encrypted file, as the ceremony wrote it.',
    );
  return undecryptable('gpg could not decrypt the message', "Run `gpg --decrypt FILE > /dev/null` to see gpg's error.");
}
