import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { withSshPassphrasePrompts } from '../../../cli/terminal/passphrase-prompts.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ensurePrivateFolder } from '../../../core/files/make-folder.ts';
import type { GpgCli } from '../../../core/programs/gpg.ts';
import { resolveCustodianHome } from '../../store/home-folder.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import {
  type ShareSubmissionJournal,
  createShareSubmissionJournal,
  buildCustodianReceiptFileName,
} from '../../joining/share-submission-journal.ts';
import type { CustodianKeys } from '../../cli/custodian-keys.ts';
import { listCeremonyScriptCustodians } from '../../../ceremony-protocol/scripts/common-fields.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';
import { resolveJoinedCeremonyFolder } from '../../store/joined-ceremonies.ts';

/** An SSH key that signs receipts and the record. */
export interface CustodianReceiptSigningKey {
  /** The key's name in messages. */
  readonly label: string;
  readonly fingerprint: string;
  sign(namespace: string, bytes: Uint8Array): Promise<Uint8Array>;
}

/** The custodian who runs `ceremony join`. */
export interface JoiningCustodian {
  readonly name: string;
  /** The folder with the custodian's keys and shares. */
  readonly home: string;
  readonly keys: CustodianKeys;
  /** Decrypts with the key from `custodian init`, or else with gpg. */
  readonly gpg: GpgCli;
  /** Two keys if a rotation moves the custodian from a personal SSH key to the key from `custodian init`. */
  readonly signingKeys: readonly CustodianReceiptSigningKey[];
}

interface Identification {
  readonly as?: string | undefined;
  readonly key?: string | undefined;
}

/**
 * Identifies the custodian: by `--as`, else by the name that the ceremony lists for their SSH key, else by the name of
 * their custodian key.
 * @throws QuorateError `usage`.
 */
export async function identifyCustodian(
  context: CommandContext,
  keys: CustodianKeys,
  { as, key }: Identification,
  { invitation, script }: { readonly invitation: CeremonyInvitation; readonly script: RemoteScript },
): Promise<JoiningCustodian> {
  const { gpg } = await context.programs();
  const { identity } = keys;
  const signingKeys: CustodianReceiptSigningKey[] = key === undefined ? [] : [await loadSshSigningKey(context, key)];
  if (identity !== undefined) {
    const sign: CustodianReceiptSigningKey['sign'] = (namespace, bytes) => keys.sign(namespace, bytes);
    signingKeys.push({ label: 'your custodian key', fingerprint: identity.ssh, sign });
  }
  const listedCustodian = listInvitedCustodians(invitation, script).find(({ ssh }) =>
    signingKeys.some((one) => one.fingerprint === ssh),
  );
  const name = as ?? listedCustodian?.name ?? identity?.name;
  if (name === undefined) {
    throw new QuorateError('usage', 'no custodian of this ceremony has this SSH key', {
      hint: 'Give your name with --as, as it appears in the custodian roster.',
    });
  }
  const home = resolveCustodianHome(context.env);
  return { name, home, keys, signingKeys, gpg: { ...gpg, decrypt: (message) => keys.decrypt(message) } };
}

async function loadSshSigningKey(context: CommandContext, key: string): Promise<CustodianReceiptSigningKey> {
  const sshKeygen = withSshPassphrasePrompts(context, (await context.programs()).sshKeygen, { object: 'your receipt' });
  const { signal, prompts } = context;
  return {
    label: key,
    fingerprint: await sshKeygen.fingerprint(key, signal),
    sign(namespace, bytes) {
      // ssh-keygen may ask for the key's passphrase.
      prompts.quiet(false);
      return sshKeygen.sign({ key, namespace, bytes, signal });
    },
  };
}

/** Lists the holders of the requested shares, then the script's custodians, with their SSH fingerprints. */
export function listInvitedCustodians(
  { roster }: CeremonyInvitation,
  script: RemoteScript,
): readonly { readonly name: string; readonly ssh: string | undefined }[] {
  return [
    ...(roster?.shares ?? []).map(({ holder, ssh }) => ({ name: holder, ssh })),
    ...listCeremonyScriptCustodians(script).map(({ name, ssh }) => ({ name, ssh: ssh?.fingerprint })),
  ];
}

/**
 * Selects the key with one of the `listed` fingerprints. Call before submitting a share, because a receipt signed by
 * another key is rejected.
 * @throws QuorateError `key-unusable`.
 */
export function chooseReceiptSigningKey(
  { name, signingKeys }: JoiningCustodian,
  listedKeys: readonly string[],
): CustodianReceiptSigningKey {
  const [listed] = listedKeys;
  const [match] = listedKeys.flatMap((one) => signingKeys.filter(({ fingerprint }) => fingerprint === one));
  if (match !== undefined) return match;
  const [firstKey] = signingKeys;
  throw new QuorateError('key-unusable', `${firstKey?.label ?? 'this'} is not the SSH key registered for ${name}`, {
    hint:
      listed === undefined
        ? 'No SSH key is registered. Add yours to the custodian roster with custodian enroll --ssh-key.'
        : `Pass the registered key with --key. Its fingerprint is ${listed}; this key's is ${firstKey?.fingerprint ?? 'different'}. If you have lost that key, see quorate help custodian recover.`,
  });
}

/**
 * Opens the journal of one invitation. A journal started by either form of `join` is continued by the other, because a
 * server counts a new share twice if it is submitted twice.
 */
export async function openShareSubmissionJournal(
  { cwd }: Pick<CommandContext, 'cwd'>,
  participant: JoiningCustodian,
  invitation: CeremonyInvitation,
  preferred: 'here' | 'home',
): Promise<ShareSubmissionJournal> {
  const name = buildCustodianReceiptFileName(invitation, participant.name);
  const files = {
    here: join(cwd, name),
    home: join(resolveJoinedCeremonyFolder(participant.home, invitation.ceremony), name),
  };
  const existingFile = Object.values(files).find((file) => existsSync(file) || existsSync(`${file}.pending`));
  if (existingFile === undefined && preferred === 'home')
    await ensurePrivateFolder(resolveJoinedCeremonyFolder(participant.home, invitation.ceremony));
  return createShareSubmissionJournal(existingFile ?? files[preferred], invitation);
}
