import { basename, resolve } from 'node:path';
import * as v from 'valibot';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadCustodianIdentity } from '../store/identity.ts';
import {
  createCeremonyScriptCustodianEntry,
  formatPgpFingerprint,
  renderCeremonyScriptCustodianEntry,
  type CeremonyScriptCustodianEntry,
} from '../store/custodian-yaml-entry.ts';
import { toSignatureFileBaseName } from '../../record/participants.ts';
import { slugifyPersonName, personNameSchema } from '../../ceremony-protocol/scripts/common-fields.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { exportSshKeyFromPgpKey } from '../../core/openpgp/custodian-key.ts';
import { EXIT, QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import type { OpenPgp, PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import type { TextColours } from '../../cli/terminal/terminal.ts';
import { defineCommand } from '../../cli/command.ts';

const DEFAULT_MIN_VALIDITY_DAYS = 365;

/** Extra output for a key from `custodian init`, which is also an SSH key. */
interface Signer {
  readonly entry: CeremonyScriptCustodianEntry;
  /** A line for an allowed signers file (ssh-keygen(1)). */
  readonly allowedSigner: string;
}

/** The result of checking one key file. */
type KeyCheckResult =
  | ({ readonly file: string; readonly usable: true; readonly signer: Signer | undefined } & PgpPublicKeyInfo)
  | { readonly file: string; readonly usable: false; readonly error: QuorateError };

/**
 * Checks every key. An unusable key yields a result instead of an exception, so that all problems are reported at once.
 */
async function checkKeys(
  openpgp: OpenPgp,
  files: readonly { readonly name: string; readonly read: () => Promise<Uint8Array> }[],
  options: { readonly now: Date; readonly minimumValidityDays: number },
): Promise<readonly KeyCheckResult[]> {
  const results: KeyCheckResult[] = [];
  for (const { name, read } of files) {
    try {
      const bytes = await read();
      const keyInfo = await openpgp.checkPublicKey(bytes, options);
      const duplicate = results.find((one) => one.usable && one.fingerprint === keyInfo.fingerprint);
      if (duplicate !== undefined)
        throw new QuorateError('key-unusable', `duplicate of the key in ${duplicate.file}`, {
          hint: 'Give each custodian a separate key.',
        });
      results.push({ file: name, usable: true, ...keyInfo, signer: await describeSigner(name, bytes, keyInfo) });
    } catch (error) {
      rethrowUnlessQuorateError(error);
      results.push({ file: name, usable: false, error });
    }
  }
  return results;
}

async function describeSigner(file: string, bytes: Uint8Array, keyInfo: PgpPublicKeyInfo): Promise<Signer | undefined> {
  const parsed = v.safeParse(v.strictTuple([personNameSchema]), keyInfo.userIds);
  const ssh = await exportSshKeyFromPgpKey(bytes);
  if (!parsed.success || ssh === undefined) return undefined;
  const [name] = parsed.output;
  // Records and rosters spell the principal differently when the name has accents.
  const principals = new Set([toSignatureFileBaseName(name), slugifyPersonName(name)]);
  return {
    entry: createCeremonyScriptCustodianEntry({ name, pgp: keyInfo.fingerprint, ssh: ssh.fingerprint }, basename(file)),
    allowedSigner: `${[...principals].join(',')} ${ssh.line}`,
  };
}

/** Returns this machine's custodian key, under the name of the public file that `custodian init` wrote. */
async function findOwnKey({ env }: CommandContext): Promise<{ name: string; read: () => Promise<Uint8Array> }> {
  const identity = await loadCustodianIdentity(resolveCustodianHome(env));
  if (identity !== undefined)
    return { name: `${slugifyPersonName(identity.name)}.asc`, read: () => readFileWithLimit(identity.publicKeyFile) };
  throw new QuorateError('usage', 'there is no custodian key on this machine', {
    hint: 'Name a public key file, or create your key with `quorate custodian init`.',
  });
}

/**
 * Returns the key's line for an allowed signers file.
 * @throws QuorateError `key-unusable`.
 */
function toAllowedSigner(result: KeyCheckResult): string {
  if (!result.usable)
    throw new QuorateError('key-unusable', `${result.file}: ${result.error.message}`, { hint: result.error.hint });
  if (result.signer !== undefined) return result.signer.allowedSigner;
  throw new QuorateError(
    'key-unusable',
    `${result.file} has no SSH signing key: it was not created by \`quorate custodian init\``,
    {
      hint: 'Ask its owner for their SSH public key, and add it to the allowed signers file by hand.',
    },
  );
}

/** `quorate custodian check`: checks that shares can be encrypted to the given public keys. */
export const command = defineCommand({
  arguments: [
    {
      name: 'KEYFILE',
      optional: true,
      variadic: true,
      description: 'OpenPGP public keys, binary or armoured, one per file (default: your custodian key)',
    },
  ],
  options: {
    'allowed-signers': { description: 'print only the lines for an allowed signers file' },
    'valid-for': {
      value: 'DAYS',
      description: `reject keys that expire within this many days (default: ${DEFAULT_MIN_VALIDITY_DAYS}; 0: only require them to be valid now)`,
    },
  },
  examples: [
    {
      command: 'quorate custodian check alice.asc',
      text: 'checks your public key before you send it to the administrator',
    },
    { command: 'quorate custodian check keys/*.asc', text: "checks all of a ceremony's keys, and rejects duplicates" },
    {
      command: 'quorate custodian check keys/*.asc --allowed-signers > signers',
      text: 'creates the allowed signers file for verifying ceremony records and custodian rosters',
    },
  ],
  async run(context, values, args) {
    const days = values['valid-for'] ?? DEFAULT_MIN_VALIDITY_DAYS.toString();
    if (!/^\d{1,5}$/.test(days)) throw new QuorateError('usage', '--valid-for takes a number of days');
    const files = args.map((name) => ({ name, read: async () => await readFileWithLimit(resolve(context.cwd, name)) }));
    const results = await checkKeys(await context.openpgp(), files.length > 0 ? files : [await findOwnKey(context)], {
      now: new Date(),
      minimumValidityDays: Number(days),
    });
    if (values['allowed-signers'] === true) {
      const signers = results.map(toAllowedSigner);
      context.output.result(signers, () => signers);
      return EXIT.done;
    }
    context.output.result(results.map(asJson), () =>
      results.flatMap((result) => formatKeyVerdict(result, context.output.paint)),
    );
    return results.every(({ usable }) => usable) ? EXIT.done : EXIT.usage;
  },
});

function asJson(result: KeyCheckResult): Record<string, unknown> {
  if (!result.usable) return { file: result.file, usable: false, error: result.error.toJSON() };
  const { file, fingerprint, userIds, algorithm, expires } = result;
  return {
    file,
    usable: true,
    fingerprint,
    userIds,
    algorithm,
    expires: expires?.toISOString() ?? null,
    ...result.signer,
  };
}

function formatKeyVerdict(result: KeyCheckResult, paint: TextColours): readonly string[] {
  if (!result.usable) {
    const { message, hint } = result.error;
    return [`${paint.bad('FAIL')}  ${result.file}   ${message}`, ...(hint === undefined ? [] : [`      ${hint}`])];
  }
  const { file, fingerprint, userIds, algorithm, expires } = result;
  const expiry = expires === null ? 'never expires' : `expires ${expires.toISOString().slice(0, 10)}`;
  return [
    `${paint.good('ok')}    ${file}   ${userIds.map(replaceControlCharacters).join(', ')}`,
    `      ${formatPgpFingerprint(fingerprint)}`,
    `      ${algorithm}, ${expiry}`,
    ...(result.signer === undefined ? [] : ['', ...renderCeremonyScriptCustodianEntry(result.signer.entry), '']),
  ];
}

/** Sanitises an OpenPGP user ID, which is untrusted text. */
function replaceControlCharacters(text: string): string {
  return text.replace(/[\p{C}\u2028\u2029]/gu, '?');
}
