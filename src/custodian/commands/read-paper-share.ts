import type { CommandContext } from '../../cli/command-context.ts';
import { concatBytes } from '../../core/bytes.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readSecretFile, readFileWithLimit } from '../../core/files/files.ts';
import { isPgpMessage, decodePgpMessage } from '../../core/openpgp/message.ts';
import { Secret } from '../../core/secret.ts';
import { wrapLines } from '../../core/text-layout.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { PAPER_COPY_LINE_COUNT, countValidPaperCopyLines } from '../../ceremony-protocol/shares/share-paper-copy.ts';
import { type Share, encodeShareAsHex } from '../../ceremony-protocol/shares/share.ts';
import { parseIssuedShare } from './decrypt-issued-share.ts';
import { type RosterShareMatch, findShareInRosters } from './stored-shares.ts';

/** Reads a share file. Only an encrypted share may be in a file that others can read. */
export async function readShareOrPaperFile(path: string): Promise<Secret> {
  return readSecretFile(path, { form: 'bytes' }).catch(async (error: unknown) => {
    if (!isQuorateError(error, 'file-mode')) throw error;
    const bytes = await readFileWithLimit(path);
    try {
      if (isPgpMessage(bytes)) return new Secret(bytes);
    } finally {
      bytes.fill(0);
    }
    throw error;
  });
}

export function requireShareInRosters(rosters: readonly Roster[], share: Share): RosterShareMatch {
  const listed = findShareInRosters(rosters, share);
  if (listed !== undefined) return listed;
  throw new QuorateError('share-unknown', 'no custodian roster lists this share, so it was not stored', {
    hint: "Pull the current custodian roster, or give the roster.yaml of the share's ceremony with --roster.",
  });
}

/** Encrypts the share's hexadecimal text, as the servers do. */
export async function encryptShareToKey(
  context: CommandContext,
  share: Share,
  publicKey: Uint8Array,
): Promise<Uint8Array> {
  const openpgp = await context.openpgp();
  const key = await openpgp.checkPublicKey(publicKey, { now: new Date(), minimumValidityDays: 0 });
  const text = encodeShareAsHex(share);
  try {
    return decodePgpMessage(Buffer.from(await text.expose((bytes) => openpgp.encryptToKey(bytes, key))));
  } finally {
    text.wipe();
  }
}

/** Prompts for a paper copy line by line, repeating a mistyped line. The first answer may be a whole share instead. */
export async function promptForPaperShare({ prompts, output }: CommandContext): Promise<Share> {
  let accepted: Uint8Array = new Uint8Array();
  try {
    for (let lines = 0; lines < PAPER_COPY_LINE_COUNT;) {
      const question =
        lines === 0
          ? 'Your share, or line 1 of its paper copy (hidden)'
          : `Line ${lines + 1}, with its checksum (hidden)`;
      const answer = await prompts.secret(question, { instead: 'FILE' });
      const enteredText = answer.expose((bytes) => concatBytes([accepted, bytes, Uint8Array.of(0x0a)]));
      try {
        const validLineCount = countValidPaperCopyLines(enteredText);
        if (validLineCount === undefined && lines === 0) return parseIssuedShare(answer);
        if (validLineCount === lines + 1 || validLineCount === PAPER_COPY_LINE_COUNT) {
          accepted.fill(0);
          accepted = enteredText.slice();
          lines = validLineCount;
        } else {
          output.say(`  Line ${(validLineCount ?? lines) + 1} does not match its checksum. Type it again.`);
        }
      } catch (error) {
        if (!isQuorateError(error, 'share-invalid')) throw error;
        for (const line of wrapLines(`Not accepted: ${error.message}.`, 80, '  ')) output.say(line);
        output.say('  A line of a paper copy ends with its checksum, in parentheses.');
      } finally {
        answer.wipe();
        enteredText.fill(0);
      }
    }
    const text = new Secret(accepted);
    try {
      return parseIssuedShare(text);
    } finally {
      text.wipe();
    }
  } finally {
    accepted.fill(0);
  }
}
