import { QuorateError } from '../errors.ts';
import { Secret } from '../secret.ts';
import type { SubprocessRunner } from './run.ts';

export interface AgeRecipients {
  /** Public keys: `age1...`, `ssh-ed25519 ...`, or those of a plugin. */
  readonly keys: readonly string[];
  /** Files with public keys, such as id_ed25519.pub. */
  readonly keyFiles: readonly string[];
  /** Identity files, from which age derives the public keys. */
  readonly identityFiles: readonly string[];
}

/** The `age` program (1.0 or later). It prompts for passphrases, PINs and touches on the terminal itself. */
export interface AgeCli {
  /** @returns the armoured file. @throws QuorateError `key-unusable`, and as `SubprocessRunner`. */
  encrypt(plaintext: Secret, recipients: AgeRecipients, signal?: AbortSignal): Promise<Uint8Array>;
  /** Decrypts in memory; the caller wipes the result. @throws QuorateError `key-unusable`, and as `SubprocessRunner`. */
  decrypt(file: Uint8Array, identityFiles: readonly string[], signal?: AbortSignal): Promise<Secret>;
}

const MAX_OUTPUT_BYTES = 64 << 10;

export function createAgeCli(run: SubprocessRunner): AgeCli {
  const common = {
    program: 'age',
    statuses: 'any',
    limit: MAX_OUTPUT_BYTES,
    // A plugin asks for a touch on standard error.
    showErrors: true,
    hint: 'Install age (Debian: apt-get install age; macOS: brew install age).',
  } as const;
  const repeat = (option: string, values: readonly string[]): string[] => values.map((value) => `${option}=${value}`);
  return {
    async encrypt(plaintext, { keys, keyFiles, identityFiles }, signal) {
      const args = [
        '--encrypt',
        '--armor',
        ...repeat('--recipient', keys),
        ...repeat('--recipients-file', keyFiles),
        ...repeat('--identity', identityFiles),
      ];
      const { status, stdout } = await run({ ...common, args, stdin: plaintext, signal });
      if (status === 0) return stdout;
      throw new QuorateError('key-unusable', 'age could not encrypt to the recipients', {
        hint: "Pass an age or SSH public key, or a file that contains one. For an age plugin's recipient, the age-plugin program must be on PATH.",
      });
    },

    async decrypt(file, identityFiles, signal) {
      const args = ['--decrypt', ...repeat('--identity', identityFiles)];
      const { status, stdout } = await run({ ...common, args, stdin: file, signal });
      try {
        if (status === 0) return new Secret(stdout);
        throw new QuorateError('key-unusable', `age could not decrypt with ${identityFiles.join(', ')}`, {
          hint: 'Check the passphrase, connect the hardware key, or pass the identity file of one of the recipients.',
        });
      } finally {
        stdout.fill(0);
      }
    },
  };
}
