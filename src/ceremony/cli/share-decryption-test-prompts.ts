import { basename } from 'node:path';
import { printIndented } from '../../cli/terminal/print-indented.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { showRecoverableError } from '../../cli/terminal/passphrase-prompts.ts';
import { QuorateError } from '../../core/errors.ts';
import { formatRelativePath } from '../../core/text-layout.ts';
import type { Secret } from '../../core/secret.ts';
import type { IssuedShare, ShareDecryptionConfirmation } from '../people/participant-prompts.ts';
import { quoteShellWord } from '../../core/shell-quote.ts';

/** Error codes for which prompting again does not help. */
const NON_RETRYABLE_CODES = new Set<string>(['cancelled', 'bug', 'deadline-passed']);
/** The start of the line that `custodian decrypt --proof` prints. */
const PROOF_START = '{"proof":"share",';

const NEXT_STEP_NOTICE =
  'After decrypting their new shares, a threshold of custodians must submit them at this terminal.';
const REMOTE_ADVICE =
  'If too few custodians have their private key here, choose "stop" and resume the ceremony with --remote: all custodians then use their own machines.';
const NO_REMOTE_ADVICE =
  'Each custodian needs their OpenPGP key or card here, or the file from "quorate custodian decrypt FILE --output SHARE". ' +
  'Custodians can submit shares from their own machines only if the ceremony script has an SSH key for every custodian.';

/** Prompts at the administrator's terminal with which custodians prove that they can decrypt their new shares. */
export interface ShareDecryptionTestPrompts {
  prove(issued: IssuedShare): Promise<ShareDecryptionConfirmation>;
  /** Prints advice if any of `holders`, now asked to submit here, decrypted their share on another machine. */
  adviseAbsent(holders: readonly string[]): void;
}

/** @param decryptShare decrypts an issued share, or returns one that a lab's init issued in plaintext. */
export function createShareDecryptionTestPrompts(
  context: CommandContext,
  decryptShare: (issued: IssuedShare) => Promise<Secret>,
  options: { readonly isResumable: boolean; readonly isEncrypted: (message: Uint8Array) => boolean },
): ShareDecryptionTestPrompts {
  const { prompts, output } = context;
  const remoteHolders = new Set<string>();
  let advice: string | undefined;
  const explain = (text: string): void => {
    printIndented(output, text);
  };

  async function proveHere(issued: IssuedShare, how: string): Promise<ShareDecryptionConfirmation> {
    const { fingerprintShare, parseShare } = await import('../../ceremony-protocol/shares/share.ts');
    const text = await decryptShare(issued);
    try {
      const share = parseShare(text, { single: issued.single });
      try {
        return { x: share.x, ...fingerprintShare(share), how };
      } finally {
        share.bytes.wipe();
      }
    } finally {
      text.wipe();
    }
  }

  /** Returns undefined if the custodian goes back. */
  async function proveElsewhere(issued: IssuedShare): Promise<ShareDecryptionConfirmation | undefined> {
    explain(`Send ${issued.holder} the file above. On their own machine they run:`);
    output.say(`    quorate custodian decrypt ${quoteShellWord(basename(issued.file))} --proof`);
    const line = await prompts.text('Proof printed by that command (empty: go back):', {
      expects: { start: PROOF_START },
    });
    if (line === '') return undefined;
    const { x, salt, sha256 } = (
      await import('../../ceremony-protocol/shares/share-decryption-proof.ts')
    ).parseShareDecryptionProof(line, issued);
    return { x, salt, sha256, how: "proof of decryption from the custodian's own machine" };
  }

  async function chooseLocation(issued: IssuedShare): Promise<'here' | 'elsewhere'> {
    const canGoRemote = options.isResumable && issued.canGoRemote === true;
    if (advice === undefined) {
      advice = canGoRemote ? REMOTE_ADVICE : NO_REMOTE_ADVICE;
      output.say();
      explain(`${NEXT_STEP_NOTICE} ${advice}`);
    }
    output.say();
    output.say(`${issued.holder}   ${formatRelativePath(context.cwd, issued.file)}`);
    const location = await prompts.choose<'here' | 'elsewhere' | 'stop'>(
      `${issued.holder}, where will you decrypt your share to verify it?`,
      [
        { name: 'here, with gpg', value: 'here' },
        { name: 'on my own machine', value: 'elsewhere' },
        ...(canGoRemote ? [{ name: '(stop, to continue with remote custodians)', value: 'stop' } as const] : []),
      ],
    );
    if (location !== 'stop') return location;
    throw new QuorateError(
      'ceremony-interrupted',
      'the ceremony was stopped so that it can be resumed with remote custodians',
      {
        hint: 'Resume the ceremony with the --remote command shown above. The proofs of decryption received so far are kept.',
      },
    );
  }

  return {
    async prove(issued) {
      if (!options.isEncrypted(issued.ciphertext)) return proveHere(issued, 'read in plaintext');
      for (;;) {
        const isHere = (await chooseLocation(issued)) === 'here';
        try {
          const proof = await (isHere
            ? proveHere(issued, 'decrypted with gpg at the ceremony')
            : proveElsewhere(issued));
          if (proof === undefined) continue;
          const otherHolder = issued.taken.get(proof.x);
          if (otherHolder !== undefined)
            throw new QuorateError('share-owner', `that is ${otherHolder}'s share, which is already verified`);
          if (!isHere) remoteHolders.add(issued.holder);
          return proof;
        } catch (error) {
          if (!(error instanceof QuorateError) || NON_RETRYABLE_CODES.has(error.code)) throw error;
          showRecoverableError(context, error);
        }
      }
    },
    adviseAbsent(holders) {
      const names = holders.filter((holder) => remoteHolders.has(holder));
      if (names.length === 0) return;
      explain(`${names.join(', ')} verified their share on another machine. ${advice ?? ''}`);
      remoteHolders.clear();
    },
  };
}
