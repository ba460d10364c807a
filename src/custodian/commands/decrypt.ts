import { resolve } from 'node:path';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadCustodianIdentity } from '../store/identity.ts';
import { readIssuedShareFileInfo, type IssuedShareFileInfo } from '../store/issued-share-file.ts';
import { saveCustodianShare, type StoredCustodianShare, type ShareStoreEntry } from '../store/share-store.ts';
import {
  createShareDecryptionProof,
  serialiseShareDecryptionProof,
} from '../../ceremony-protocol/shares/share-decryption-proof.ts';
import { CLUSTER_NAME_PATTERN } from '../../ceremony-protocol/roster/schema.ts';
import type { Share } from '../../ceremony-protocol/shares/share.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { writeNewFileWithCallback, readFileWithLimit } from '../../core/files/files.ts';
import { encodeSecretHex } from '../../core/hex.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { decodePgpMessage } from '../../core/openpgp/message.ts';
import { decryptOptions, decryptShare } from './decrypt-share.ts';
import {
  shareSelectionOptions,
  describeStoredShare,
  findShareInRosters,
  loadKnownRosters,
  parseShareGenerationOption,
  pickStoredShare,
  saveShareListedInRoster,
} from './stored-shares.ts';

const MAX_MESSAGE_BYTES = 64 << 10;

const options = {
  ...shareSelectionOptions,
  output: { value: 'FILE', description: 'write the share to this new file, readable only by you' },
  proof: { description: 'instead of the share, print a proof for the administrator that you can decrypt it' },
  holder: { value: 'NAME', description: 'with --proof: your name as it appears in the ceremony script' },
  ceremony: { value: 'ID', description: 'with --proof: the ceremony ID' },
  ...decryptOptions,
} as const;

type Values = OptionValues<typeof options>;

interface Source {
  readonly message: Uint8Array;
  readonly stored?: ShareStoreEntry;
  readonly issued?: IssuedShareFileInfo;
}

/** `quorate custodian decrypt`: decrypts a share in memory, and outputs either the share or a proof of decryption. */
export const command = defineCommand({
  arguments: [
    {
      name: 'FILE',
      optional: true,
      description: 'the encrypted share: binary, armoured, base64 or hexadecimal (default: your current stored share)',
    },
  ],
  options,
  examples: [
    {
      command: 'quorate custodian decrypt | quorate unseal --share-fd 0',
      text: 'pipes your current share into an unseal',
    },
    {
      command: 'quorate custodian decrypt alice.pgp --proof --cluster prod-eu --generation 2',
      text: 'prints evidence of decryption for the administrator, and stores the share',
    },
  ],
  async run(context, values, [file]) {
    assertCompatibleOptions(values, file);
    // Check the destination first, so that a share that cannot be written is never decrypted.
    const stdout = await context.secretOutput();
    if (values.proof !== true && values.output === undefined) stdout.refuseTerminal();

    const source = await readSource(context, values, file);
    const share = await decryptShare(context, values, source.message, source.stored);
    const text = share.bytes.expose((bytes) => encodeSecretHex(bytes, '\n'));
    try {
      if (values.proof === true) await printDecryptionProof(context, values, share, source);
      else if (values.output === undefined) await stdout.write(text);
      else {
        const path = resolve(context.cwd, values.output);
        await writeNewFileWithCallback(path, (handle) => text.expose((bytes) => handle.writeFile(bytes)));
      }
    } finally {
      text.wipe();
      share.bytes.wipe();
    }
    return undefined;
  },
});

function assertCompatibleOptions(values: Values, file: string | undefined): void {
  const wantsProof = values.proof === true;
  if (!wantsProof && (values.holder ?? values.ceremony) !== undefined)
    throw new QuorateError('usage', '--holder and --ceremony require --proof');
  if (wantsProof && values.output !== undefined)
    throw new QuorateError('usage', '--output cannot be used with --proof, which prints to standard output');
  if (file === undefined) return;
  if (values.id !== undefined || (!wantsProof && (values.cluster ?? values.generation) !== undefined)) {
    throw new QuorateError(
      'usage',
      '--cluster, --generation and --id select a stored share, and cannot be used with FILE',
      {
        hint: 'Remove FILE, or these options.',
      },
    );
  }
  parseShareGenerationOption(values.generation);
  if (values.cluster !== undefined && !CLUSTER_NAME_PATTERN.test(values.cluster))
    throw new QuorateError('usage', "--cluster takes a cluster's name in quorate.yaml, or CLUSTER/NAMESPACE");
}

async function readSource(context: CommandContext, values: Values, file: string | undefined): Promise<Source> {
  if (file === undefined) {
    const stored = await pickStoredShare(context, values);
    return { message: await readFileWithLimit(stored.file, MAX_MESSAGE_BYTES), stored };
  }
  const path = resolve(context.cwd, file);
  const message = decodePgpMessage(await readFileWithLimit(path, MAX_MESSAGE_BYTES));
  const issued = await readIssuedShareFileInfo(path, message);
  if (issued.replacement !== undefined)
    context.output.warn(`This share was discarded, and is not valid. ${issued.replacement}`);
  return { message, issued };
}

type Fingerprint = StoredCustodianShare['fingerprint'];

async function printDecryptionProof(
  context: CommandContext,
  values: Values,
  share: Share,
  source: Source,
): Promise<void> {
  const { output } = context;
  const proof = createShareDecryptionProof(share, source.message, { holder: values.holder, ceremony: values.ceremony });
  try {
    const stored = await storeVerifiedShare(context, values, share, source, { salt: proof.salt, sha256: proof.sha256 });
    const outcome =
      stored === undefined
        ? "Not stored: the share's cluster, generation or custodian is unknown. Keep the file, and after the ceremony run `quorate custodian add-share FILE`."
        : `Stored ${describeStoredShare(stored)}.`;
    for (const line of wrapLines(outcome)) output.say(line);
  } catch (error) {
    // Only warn: the ceremony is waiting for the proof, and the custodian still has the file.
    rethrowUnexpected(error);
    output.warn(`The share was not stored, so keep its file: ${error.message}`);
  }
  output.result(proof, () => [serialiseShareDecryptionProof(proof)]);
}

/** Stores the share under the proof's fingerprint, which is the one that the new roster will have. */
async function storeVerifiedShare(
  context: CommandContext,
  values: Values,
  share: Share,
  { message, stored, issued = {} }: Source,
  fingerprint: Fingerprint,
): Promise<StoredCustodianShare | undefined> {
  const home = resolveCustodianHome(context.env);
  const rosterMatch = findShareInRosters(await loadKnownRosters(context), share);
  if (rosterMatch !== undefined) return saveShareListedInRoster(home, rosterMatch, message);
  const details = stored ?? issued;
  const cluster = details.cluster ?? values.cluster;
  const generation = details.generation ?? parseShareGenerationOption(values.generation);
  const holder = details.holder ?? values.holder ?? (await loadCustodianIdentity(home))?.name;
  if (cluster === undefined || generation === undefined || holder === undefined) return undefined;
  const ceremony = details.ceremony ?? values.ceremony;
  return saveCustodianShare(home, { cluster, generation, holder, ceremony, x: share.x, fingerprint }, message);
}
