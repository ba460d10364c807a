import { resolve } from 'node:path';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadCustodianIdentity } from '../store/identity.ts';
import { countValidPaperCopyLines, PAPER_COPY_LINE_COUNT } from '../../ceremony-protocol/shares/share-paper-copy.ts';
import { matchesRosterEntry, readCustodianShareStore } from '../store/share-store.ts';
import { loadRoster } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { type Share, encodeShareAsHex } from '../../ceremony-protocol/shares/share.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { concatBytes } from '../../core/bytes.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, readSecretFile } from '../../core/files/files.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { isEncryptedTo } from '../../core/openpgp/custodian-key.ts';
import { isPgpMessage, decodePgpMessage } from '../../core/openpgp/message.ts';
import { Secret } from '../../core/secret.ts';
import { decryptOptions, decryptShare } from './decrypt-share.ts';
import { parseIssuedShare } from './decrypt-issued-share.ts';
import {
  describeStoredShare,
  findShareInRosters,
  type RosterShareMatch,
  loadShareInventory,
  loadKnownRosters,
  saveShareListedInRoster,
  SHARE_STATE_LABELS,
} from './stored-shares.ts';

const options = {
  'roster': {
    value: 'FILE',
    description: 'a custodian roster that lists the share; the rosters named in quorate.yaml are searched too',
  },
  'pgp-key': {
    value: 'KEYFILE',
    description: 'encrypt a plaintext share to this public key, not to your custodian key',
  },
  ...decryptOptions,
} as const;

type Values = OptionValues<typeof options>;

interface ReadShare {
  readonly listed: RosterShareMatch;
  readonly message: Uint8Array;
}

/** `quorate custodian add-share`: looks a share up in the rosters, and stores it encrypted. */
export const command = defineCommand({
  arguments: [
    {
      name: 'FILE',
      optional: true,
      description: 'the encrypted share, or a 0600 file with a share or paper copy (default: prompt)',
    },
  ],
  options,
  examples: [
    {
      command: 'quorate custodian add-share alice-example.pgp',
      text: 'stores the encrypted share that a ceremony issued to you',
    },
    {
      command: 'quorate custodian add-share',
      text: 'type in a paper copy of your share, line by line, at a hidden prompt',
    },
  ],
  async run(context, values, [file]) {
    const extraRosters = values.roster === undefined ? [] : [await loadRoster(resolve(context.cwd, values.roster))];
    const rosters = [...(await loadKnownRosters(context)), ...extraRosters];
    if (rosters.length === 0) {
      throw new QuorateError('usage', 'cannot identify the share: no custodian roster was found', {
        hint: 'Run this in the folder of quorate.yaml, or give --roster FILE.',
      });
    }
    const { listed, message } = await readShare(context, values, file, rosters);
    const stored = await saveShareListedInRoster(resolveCustodianHome(context.env), listed, message);
    const { id, state = 'unknown' } =
      (await loadShareInventory(context)).shares.find((one) => one.file === stored.file) ?? {};
    const { cluster, generation, holder } = stored;
    context.output.result({ id, cluster, generation, holder, state, file: stored.file }, () =>
      wrapLines(`Stored ${describeStoredShare(stored)} (${SHARE_STATE_LABELS[state]}).`),
    );
    return undefined;
  },
});

async function readShare(
  context: CommandContext,
  values: Values,
  file: string | undefined,
  rosters: readonly Roster[],
): Promise<ReadShare> {
  const contents = file === undefined ? undefined : await readShareFile(resolve(context.cwd, file));
  try {
    const message = contents?.expose((bytes) => (isPgpMessage(bytes) ? decodePgpMessage(bytes) : undefined));
    if (message !== undefined) {
      const share = await decryptShare(context, values, message);
      return await withShare(share, () => Promise.resolve({ listed: requireShareInRosters(rosters, share), message }));
    }
    // Read the key before prompting, so that the custodian does not type a share that cannot be stored.
    const publicKey = await readOwnPublicKey(context, values);
    const share = contents === undefined ? await askShare(context) : parseIssuedShare(contents);
    return await withShare(share, async () => {
      const listed = requireShareInRosters(rosters, share);
      return {
        listed,
        message: (await findStoredCopy(context, listed, publicKey)) ?? (await encrypt(context, share, publicKey)),
      };
    });
  } finally {
    contents?.wipe();
  }
}

const withShare = <T>(share: Share, use: () => Promise<T>): Promise<T> =>
  Promise.resolve()
    .then(use)
    .finally(() => {
      share.bytes.wipe();
    });

/** Reads a share file. Only an encrypted share may be in a file that others can read. */
async function readShareFile(path: string): Promise<Secret> {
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

function requireShareInRosters(rosters: readonly Roster[], share: Share): RosterShareMatch {
  const listed = findShareInRosters(rosters, share);
  if (listed !== undefined) return listed;
  throw new QuorateError('share-unknown', 'no custodian roster lists this share, so it was not stored', {
    hint: "Pull the current custodian roster, or give the roster.yaml of the share's ceremony with --roster.",
  });
}

async function readOwnPublicKey(context: CommandContext, values: Values): Promise<Uint8Array> {
  const file = values['pgp-key'] ?? (await loadCustodianIdentity(resolveCustodianHome(context.env)))?.publicKeyFile;
  if (file !== undefined) return readFileWithLimit(resolve(context.cwd, file));
  throw new QuorateError('key-unusable', 'there is no key to encrypt the share to', {
    hint: 'Create one with `quorate custodian init`, or name your OpenPGP public key with --pgp-key.',
  });
}

/** Finds the same share, already stored for this key: encrypting it again would list it twice. */
async function findStoredCopy(
  context: CommandContext,
  { facts }: RosterShareMatch,
  publicKey: Uint8Array,
): Promise<Uint8Array | undefined> {
  const { entries } = await readCustodianShareStore(resolveCustodianHome(context.env));
  for (const { file } of entries.filter((entry) => matchesRosterEntry(entry, [facts]))) {
    const message = await readFileWithLimit(file);
    if (await isEncryptedTo(message, publicKey)) return message;
  }
  return undefined;
}

/** Encrypts the share's hexadecimal text, as the servers do. */
async function encrypt(context: CommandContext, share: Share, publicKey: Uint8Array): Promise<Uint8Array> {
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
async function askShare({ prompts, output }: CommandContext): Promise<Share> {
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
