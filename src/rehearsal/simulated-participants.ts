import { readFileWithLimit } from '../core/files/files.ts';
import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import type { GpgCli } from '../core/programs/gpg.ts';
import { isPromptForObjections } from '../ceremony/engine/manual-steps.ts';
import type {
  IssuedShare,
  ParticipantInteraction,
  ShareDecryptionConfirmation,
  SharePromptDetails,
} from '../ceremony/people/participant-prompts.ts';
import { fingerprintShare, parseShare } from '../ceremony-protocol/shares/share.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../local-cluster/simulated-custodians.ts';

/** A custodian, and the file with their encrypted share. */
export interface CustodianWithShareFile {
  readonly name: string;
  readonly shareFile: string;
}

interface SimulatedParticipantOptions {
  /** All participants with a key: the custodians, and the recipient of the root token. */
  readonly everybody: readonly SimulatedCustodian[];
  /** Returns the custodians who answer a request, in order. */
  readonly givers: (request: SharePromptDetails) => readonly CustodianWithShareFile[];
  readonly gpg: GpgCli;
  readonly say: (line: string) => void;
  readonly progress: ParticipantInteraction['progress'];
  readonly signal: AbortSignal;
}

/** Creates participants who decrypt with their own GnuPG homes and answer all prompts automatically. */
export function createSimulatedParticipants(options: SimulatedParticipantOptions): ParticipantInteraction {
  const { gpg, signal } = options;

  const decrypt = (name: string, message: Uint8Array): Promise<Secret> =>
    gpg.decrypt(message, { home: getSimulatedCustodian(options.everybody, name).gnupgHome, signal });

  return {
    say: options.say,
    progress: options.progress,
    async nextShare(request) {
      const custodian = options.givers(request).find(({ name }) => !request.present.includes(name));
      if (custodian === undefined) return null;
      return { text: await decrypt(custodian.name, await readFileWithLimit(custodian.shareFile)), who: custodian.name };
    },
    refused: (error) => Promise.reject(error),
    async prove({ holder, ciphertext, single }: IssuedShare): Promise<ShareDecryptionConfirmation> {
      const text = await decrypt(holder, ciphertext);
      try {
        const share = parseShare(text, { single });
        try {
          return { x: share.x, ...fingerprintShare(share), how: 'decrypted with gpg' };
        } finally {
          share.bytes.wipe();
        }
      } finally {
        text.wipe();
      }
    },
    async decrypt(description, message, fingerprint) {
      const person = options.everybody.find((one) => one.fingerprint === fingerprint);
      if (person === undefined) throw new QuorateError('bug', `no rehearsal participant can decrypt ${description}`);
      return gpg.decrypt(message, { home: person.gnupgHome, signal });
    },
    newPassword: () => Promise.resolve(Secret.fromText(REHEARSAL_PASSWORD)),
    password: () => Promise.resolve(Secret.fromText(REHEARSAL_PASSWORD)),
    act: ({ fields }) =>
      Promise.resolve(
        Object.fromEntries(fields.map((field) => [field, isPromptForObjections(field) ? 'none' : 'rehearsed'])),
      ),
    acceptException: () => Promise.resolve(false),
    foreignProgress: () => Promise.resolve('reset'),
  };
}

/** Not a secret: the cluster is temporary. */
const REHEARSAL_PASSWORD = 'a rehearsal only';
