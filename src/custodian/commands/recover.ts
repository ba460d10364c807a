import { resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';
import type { Share } from '../../ceremony-protocol/shares/share.ts';
import { renderCeremonyScriptCustodianEntry } from '../store/custodian-yaml-entry.ts';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { setCustodianIdentityAside, loadCustodianIdentity } from '../store/identity.ts';
import { keyProtectionOptions, readAgeOptions, createCustodianKey } from './create-custodian-key.ts';
import { parseIssuedShare } from './decrypt-issued-share.ts';
import {
  requireShareInRosters,
  encryptShareToKey,
  promptForPaperShare,
  readShareOrPaperFile,
} from './read-paper-share.ts';
import { loadKnownRosters, describeStoredShare, saveShareListedInRoster } from './stored-shares.ts';

/** `quorate custodian recover`: the way back from a lost laptop or a forgotten passphrase. */
export const command = defineCommand({
  arguments: [{ name: 'FILE', optional: true, description: 'a 0600 file with your paper copy (default: prompt)' }],
  options: {
    output: { value: 'FILE', description: 'the new public key file (default: your-name-DATE.asc)' },
    yes: { description: 'skip the confirmation before the key on this machine is set aside' },
    ...keyProtectionOptions,
  },
  examples: [
    {
      command: 'quorate custodian recover',
      text: 'type in your paper copy; creates a new key, stores the share, and explains how the roster gets the key',
    },
  ],
  async run(context, values, [file]) {
    const rosters = await loadKnownRosters(context);
    if (rosters.length === 0) {
      throw new QuorateError('usage', 'cannot identify the share: no custodian roster was found', {
        hint: "Run this in a fresh copy of your team's repository, in the folder of quorate.yaml.",
      });
    }
    // Validate the options before the custodian types a share.
    readAgeOptions(context, values);
    const home = resolveCustodianHome(context.env);
    await confirmKeyReplacement(context, home, values.yes === true);
    const share = await readPaperCopy(context, file);
    try {
      const listed = requireShareInRosters(rosters, share);
      const { holder: name, generation } = listed.facts;
      if (generation !== listed.roster.generation) {
        throw new QuorateError(
          'share-generation',
          `this paper copy is ${describeStoredShare(listed.facts)}, which was replaced`,
          {
            hint: 'Use your latest paper copy. Without one, run quorate custodian init, and have the other custodians rotate the shares.',
          },
        );
      }
      const output = values.output ?? `${slugifyPersonName(name)}-${new Date().toISOString().slice(0, 10)}.asc`;
      const beforeSave = (): Promise<void> => setCustodianIdentityAside(home);
      const created = await createCustodianKey(context, values, { name, output, beforeSave });
      const message = await encryptShareToKey(context, share, await readFileWithLimit(created.publicFile));
      const { cluster } = await saveShareListedInRoster(home, listed, message);
      context.output.result({ ...created, cluster, generation }, () => [
        ...wrapLines(`Created a new custodian key, and stored ${describeStoredShare(listed.facts)}.`),
        '',
        ...wrapLines(
          `1. Ask your administrator for a rotation of ${cluster}. Send ${output} and this entry for its script:`,
        ),
        '',
        ...renderCeremonyScriptCustodianEntry(created.entry),
        '',
        ...wrapLines(
          '2. Read this fingerprint to each of the other custodians on the telephone. Their approval of the rotation puts your new key into the roster, and voids the share under your old key:',
        ),
        `   ${created.entry.pgp.fingerprint}`,
        '',
        ...wrapLines(
          '3. Take part in the rotation with quorate ceremony join. For a share of another cluster, run quorate custodian add-share, and rotate that cluster too.',
        ),
      ]);
    } finally {
      share.bytes.wipe();
    }
    return undefined;
  },
});

async function confirmKeyReplacement(
  { prompts, output }: CommandContext,
  home: string,
  isConfirmed: boolean,
): Promise<void> {
  const identity = await loadCustodianIdentity(home);
  if (identity === undefined || isConfirmed) return;
  output.warn(
    `this machine has ${identity.name}'s custodian key. It will be set aside, and each stored share will need its paper copy`,
  );
  if (!(await prompts.confirm('Replace the key?', { instead: '--yes' })))
    throw new QuorateError('cancelled', 'the key was not replaced');
}

async function readPaperCopy(context: CommandContext, file: string | undefined): Promise<Share> {
  if (file === undefined) return promptForPaperShare(context);
  const contents = await readShareOrPaperFile(resolve(context.cwd, file));
  try {
    return parseIssuedShare(contents);
  } finally {
    contents.wipe();
  }
}
