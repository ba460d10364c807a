import { resolve } from 'node:path';
import {
  createCustodianEnrollment,
  mergeEnrollmentsIntoRoster,
  parseCustodianEnrollmentFile,
  renderCustodianEnrollmentFile,
  createRosterFromEnrollments,
} from '../../ceremony-protocol/roster/custodian-enrollment.ts';
import { loadRoster, renderRoster } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import { slugifyPersonName } from '../../ceremony-protocol/scripts/common-fields.ts';
import { parseShare } from '../../ceremony-protocol/shares/share.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import {
  ignoreMissingFile,
  readFileWithLimit,
  readTextFile,
  replaceFile,
  writeNewFile,
} from '../../core/files/files.ts';
import type { Secret } from '../../core/secret.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { readShareSource, parseShareSources } from '../cli/share-sources.ts';
import { type CustodianKeys, openCustodianKeys } from '../cli/custodian-keys.ts';
import { passphraseOptions } from '../cli/passphrase-options.ts';

const options = {
  'cluster': { value: 'NAME', description: "the cluster's name in quorate.yaml" },
  'cluster-id': {
    value: 'ID',
    description: 'the cluster ID, shown by `quorate status --format json` when unsealed',
  },
  'holder': { value: 'NAME', description: 'your name (default: the name on your custodian key)' },
  'share-file': { value: 'FILE', description: 'read the share from a file that only you can read (default: prompt)' },
  'share-fd': { value: 'N', description: 'read the share from a file descriptor; 0 is standard input' },
  'pgp-share': { value: 'FILE', description: 'the share as an OpenPGP message, which is decrypted in memory' },
  'gnupg-home': { value: 'DIR', description: 'with --pgp-share: use this GnuPG home instead of the default' },
  ...passphraseOptions,
  'pgp-key': { value: 'KEYFILE', description: 'your OpenPGP public key (default: your custodian key)' },
  'ssh-key': { value: 'KEYFILE', description: 'your SSH key (default: your custodian key)' },
  'single': { description: 'the cluster has a single key share (32 bytes)' },
  'merge': {
    value: 'ROSTER',
    description: "merge custodians' enrollment files into this custodian roster, and print the result for review",
  },
  'shares': {
    value: 'N',
    description: "with --merge, for a new roster: the cluster's total number of shares",
  },
  'threshold': { value: 'T', description: 'with --shares: the number of shares required (the threshold)' },
  'recovery': { description: 'with --shares: the cluster uses recovery key shares (auto-unseal)' },
  'output': {
    value: 'FILE',
    description:
      'write to this new file instead of standard output; with --merge, it may be the roster being merged into',
  },
} as const;

type Values = OptionValues<typeof options>;

/**
 * `quorate custodian enroll`: creates one claim per custodian of an existing cluster, and merges claims into a roster.
 */
export const command = defineCommand({
  arguments: [
    {
      name: 'CLAIM',
      optional: true,
      variadic: true,
      description: "with --merge: the files with the custodians' share fingerprints, to add to the roster",
    },
  ],
  options,
  examples: [
    {
      command: "quorate custodian enroll --cluster prod-eu --holder 'Alice Example' --output alice.claim.yaml",
      text: 'run on your own machine; prompts for your share, and never writes it to disk',
    },
    {
      command:
        'quorate custodian enroll --merge roster.yaml *.claim.yaml --shares 5 --threshold 3 --output roster.yaml',
      text: 'the administrator merges the enrollment files; repeat as more arrive',
    },
  ],
  async run(context, values, args) {
    const { merge } = values;
    if (merge === undefined) {
      if (args.length > 0)
        throw new QuorateError('usage', 'share fingerprint files (claims) can only be given with --merge ROSTER');
      const claim = await claimShare(context, values);
      await writeResult(context, values.output, claim, renderCustodianEnrollmentFile(claim));
      if (values.output !== undefined) {
        context.output.say(`Wrote ${values.output}, which does not contain the share.`);
        context.output.say('Send it to your administrator.');
      }
      return undefined;
    }
    const claims = await Promise.all(
      args.map(async (file) => parseCustodianEnrollmentFile(await readTextFile(resolve(context.cwd, file)), file)),
    );
    const rosterPath = resolve(context.cwd, merge);
    const roster = await ignoreMissingFile(loadRoster(rosterPath));
    const merged =
      roster === undefined
        ? createRosterFromEnrollments(claims, parseNewRosterOptions(values))
        : mergeEnrollmentsIntoRoster(roster, claims);
    const inPlace = values.output !== undefined && resolve(context.cwd, values.output) === rosterPath;
    // Replacing the roster is safe when `--output` names it too: claims arrive one by one, and merging only adds
    // entries.
    if (inPlace && roster !== undefined) await replaceFile(rosterPath, renderRoster(merged));
    else await writeResult(context, values.output, merged, renderRoster(merged));
    const nextStep = inPlace
      ? `Wrote ${merge}: review it.`
      : `Nothing was overwritten. Review the result, then replace ${merge} with it.`;
    context.output.say(
      `Shares in the custodian roster: ${merged.shares.length}. Shares not yet enrolled: ${merged.unlisted ?? 0}.`,
    );
    context.output.say(nextStep);
    return undefined;
  },
});

async function claimShare(
  context: CommandContext,
  values: Values,
): Promise<ReturnType<typeof createCustodianEnrollment>> {
  const custodianKeys = await openCustodianKeys(context, { ...values, quietsTerminal: false });
  const { identity } = custodianKeys;
  const { cluster, holder = identity?.name } = values;
  if (cluster === undefined || holder === undefined)
    throw new QuorateError('usage', 'enrolling a share needs --cluster NAME and --holder NAME');
  // A custodian who enrolls on a colleague's machine must not get the colleague's keys.
  const isOwner = identity !== undefined && slugifyPersonName(identity.name) === slugifyPersonName(holder);
  const defaults = isOwner ? { pgp: identity.pgp, ssh: identity.ssh } : {};
  const keys = { ...defaults, ...(await readKeyFingerprints(context, values)) };
  const text = await readShare(context, values, custodianKeys);
  try {
    const share = parseShare(text, { single: values.single === true });
    try {
      return createCustodianEnrollment(share, { cluster, clusterId: values['cluster-id'], holder, ...keys });
    } finally {
      share.bytes.wipe();
    }
  } finally {
    text.wipe();
  }
}

async function readKeyFingerprints(context: CommandContext, values: Values): Promise<{ pgp?: string; ssh?: string }> {
  const { 'pgp-key': pgp, 'ssh-key': ssh } = values;
  const keys: { pgp?: string; ssh?: string } = {};
  if (pgp !== undefined) {
    const openpgp = await context.openpgp();
    const bytes = await readFileWithLimit(resolve(context.cwd, pgp));
    keys.pgp = (await openpgp.checkPublicKey(bytes, { now: new Date(), minimumValidityDays: 0 })).fingerprint;
  }
  if (ssh !== undefined) {
    const { sshKeygen } = await context.programs();
    keys.ssh = await sshKeygen.fingerprint(resolve(context.cwd, ssh), context.signal);
  }
  return keys;
}

async function readShare(context: CommandContext, values: Values, keys: CustodianKeys): Promise<Secret> {
  const { 'share-file': file, 'share-fd': descriptor, 'pgp-share': message } = values;
  if ([file, descriptor, message].filter((one) => one !== undefined).length > 1)
    throw new QuorateError('usage', 'use only one of --share-file, --share-fd and --pgp-share');
  const [source] = parseShareSources({
    ...(file === undefined ? {} : { 'share-file': [file] }),
    ...(descriptor === undefined ? {} : { 'share-fd': [descriptor] }),
  });
  if (source !== undefined) {
    const { gpg } = await context.programs();
    return readShareSource(context, { ...gpg, decrypt: (bytes) => keys.decrypt(bytes) }, source, {
      signal: context.signal,
    });
  }
  if (message === undefined) return await context.prompts.secret('Your share', { instead: '--share-file FILE' });
  return await keys.decrypt(await readFileWithLimit(resolve(context.cwd, message), 64 << 10));
}

function parseNewRosterOptions(values: Values): {
  shares: number;
  threshold: number;
  seal: Roster['seal'];
} {
  const parseCount = (text: string | undefined, option: string): number => {
    if (text === undefined || !/^[1-9]\d{0,2}$/.test(text))
      throw new QuorateError('usage', `creating a custodian roster needs ${option}, a number from 1 to 255`);
    return Number(text);
  };
  return {
    shares: parseCount(values.shares, '--shares N'),
    threshold: parseCount(values.threshold, '--threshold T'),
    seal: values.recovery === true ? 'recovery' : 'shamir',
  };
}

/** Writes `text` to a new file, or else prints the result: `text` at a terminal, `value` for scripts. */
async function writeResult(
  context: CommandContext,
  output: string | undefined,
  value: unknown,
  text: string,
): Promise<void> {
  if (output !== undefined) await writeNewFile(resolve(context.cwd, output), text);
  else context.output.result(value, () => [text.trimEnd()]);
}
