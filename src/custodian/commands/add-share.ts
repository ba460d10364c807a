import { resolve } from 'node:path';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadCustodianIdentity } from '../store/identity.ts';
import { matchesRosterEntry, readCustodianShareStore } from '../store/share-store.ts';
import { loadRoster } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import type { Share } from '../../ceremony-protocol/shares/share.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { isEncryptedTo } from '../../core/openpgp/custodian-key.ts';
import { isPgpMessage, decodePgpMessage } from '../../core/openpgp/message.ts';
import { decryptOptions, decryptShare } from './decrypt-share.ts';
import { parseIssuedShare } from './decrypt-issued-share.ts';
import {
  describeStoredShare,
  type RosterShareMatch,
  loadShareInventory,
  loadKnownRosters,
  saveShareListedInRoster,
  SHARE_STATE_LABELS,
} from './stored-shares.ts';
import {
  readShareOrPaperFile,
  requireShareInRosters,
  promptForPaperShare,
  encryptShareToKey,
} from './read-paper-share.ts';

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
  const contents = file === undefined ? undefined : await readShareOrPaperFile(resolve(context.cwd, file));
  try {
    const message = contents?.expose((bytes) => (isPgpMessage(bytes) ? decodePgpMessage(bytes) : undefined));
    if (message !== undefined) {
      const share = await decryptShare(context, values, message);
      return await withShare(share, () => Promise.resolve({ listed: requireShareInRosters(rosters, share), message }));
    }
    // Read the key before prompting, so that the custodian does not type a share that cannot be stored.
    const publicKey = await readOwnPublicKey(context, values);
    const share = contents === undefined ? await promptForPaperShare(context) : parseIssuedShare(contents);
    return await withShare(share, async () => {
      const listed = requireShareInRosters(rosters, share);
      return {
        listed,
        message:
          (await findStoredCopy(context, listed, publicKey)) ?? (await encryptShareToKey(context, share, publicKey)),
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
