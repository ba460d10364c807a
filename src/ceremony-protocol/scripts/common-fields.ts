import * as v from 'valibot';
import {
  normalisePersonName,
  isValidPersonName,
  hasCombiningMarks,
  describeInvalidName,
} from '../../record/person-names.ts';
import { mayContainSecret, pathContainsSecret } from '../../core/secret-detection.ts';

/** Schema fields common to all ceremony scripts, and building blocks that several kinds share. */

const singleLineCheck = v.regex(/^[^\p{Cc}]*$/u, 'one line of text');
/** Rejects text that the record would reject, before anything is changed. Some text is only recorded at the end. */
const noSecretCheck = v.check((text: string) => !mayContainSecret(text), 'this looks like a share or a token');

export const singleLineTextSchema = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(200),
  singleLineCheck,
  noSecretCheck,
);
export const scriptFilePathSchema = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(1000),
  singleLineCheck,
  v.check((text) => !pathContainsSecret(text), 'this path appears to contain a share or a token'),
);

/** A normalised name that is also valid as a file name and an SSH principal; see person-names.ts. */
export const personNameSchema = v.pipe(
  v.string(),
  v.maxLength(80),
  v.transform(normalisePersonName),
  v.check(isValidPersonName, ({ input }) => describeInvalidName(input)),
);

export const ceremonyNamespaceSchema = v.pipe(
  v.string(),
  v.maxLength(400),
  v.regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}(\/[A-Za-z0-9][A-Za-z0-9._-]{0,63})*$/,
    'a full namespace path, such as team/a',
  ),
);

export const peerNameSchema = v.pipe(v.string(), v.minLength(1), v.maxLength(253), singleLineCheck);

/** An `sh` command line that restarts one peer. The record quotes it. */
export const restartCommandSchema = v.pipe(
  v.string(),
  v.trim(),
  v.minLength(1),
  v.maxLength(340),
  singleLineCheck,
  noSecretCheck,
);

export const pgpKeySchema = v.strictObject({
  file: scriptFilePathSchema,
  /** The full fingerprint, so that the script's hash binds the key. Whitespace is ignored. */
  fingerprint: v.pipe(
    v.string(),
    v.transform((text) => text.replace(/\s+/g, '').toUpperCase()),
    v.regex(/^([0-9A-F]{40}|[0-9A-F]{64})$/, 'the full fingerprint: 40 or 64 hexadecimal digits'),
  ),
});

const sshKeySchema = v.strictObject({
  file: v.optional(scriptFilePathSchema),
  fingerprint: v.pipe(
    v.string(),
    v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/, 'a fingerprint as ssh-keygen -l prints it: SHA256:...'),
  ),
});

const personFields = {
  name: personNameSchema,
  affiliation: v.optional(singleLineTextSchema),
  ssh: v.optional(sshKeySchema),
} as const;
const participantSchema = v.strictObject(personFields);
/** A custodian. `pgp` may be omitted only in a lab's init; otherwise kinds that issue shares require it. */
export const custodianSchema = v.strictObject({ ...personFields, pgp: v.optional(pgpKeySchema) });

/** Schema entries that every kind spreads into its own schema. */
export const COMMON_CEREMONY_SCRIPT_FIELDS = {
  title: singleLineTextSchema,
  cluster: v.pipe(v.string(), v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'the name of a cluster in quorate.yaml')),
  /** Full path of a sealable namespace. If set, the ceremony applies to the namespace instead of the cluster. */
  namespace: v.optional(ceremonyNamespaceSchema),
  place: v.optional(singleLineTextSchema),
  next: v.optional(singleLineTextSchema),
  administrator: v.optional(participantSchema),
  witnesses: v.optional(v.array(participantSchema), []),
  people: v.optional(
    v.array(
      v.strictObject({
        before: v.pipe(v.string(), v.regex(/^[a-z][a-z-]*$/, 'the id of a ceremony step, such as unseal')),
        say: v.pipe(v.string(), v.minLength(1), v.maxLength(400), singleLineCheck, noSecretCheck),
        record: v.optional(v.array(singleLineTextSchema), []),
      }),
    ),
    [],
  ),
} as const;

export type Custodian = v.InferOutput<typeof custodianSchema>;

export type BaseCeremonyScript = v.InferOutput<
  v.ObjectSchema<{ readonly ceremony: v.StringSchema<undefined> } & typeof COMMON_CEREMONY_SCRIPT_FIELDS, undefined>
>;

/**
 * Converts `Alice Example` to the file name `alice-example`. Names that differ only in case, accents or punctuation
 * collide, and script validation rejects them.
 */
export function slugifyPersonName(name: string): string {
  const stripAccents = (letters: string): string => letters.normalize('NFKD').replace(/\p{M}/gu, '');
  // Drop accents that do not compose with their letter, like all other accents. Keep a writing system's vowel signs.
  const letters = hasCombiningMarks(name)
    ? normalisePersonName(name)
        .replace(/\P{M}+/gu, stripAccents)
        .replace(/\p{Script=Inherited}/gu, '')
    : stripAccents(name);
  return letters
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\p{M}]+/gu, '-')
    .replace(/^-+|-+$/g, '');
}

/**
 * Returns errors in the participant list: duplicate names, such as a witness who holds a share, and shared OpenPGP
 * keys.
 */
export function validateParticipants(script: BaseCeremonyScript, custodians: readonly Custodian[] = []): string[] {
  const problems: string[] = [];
  const seen = new Map<string, string>();
  const roles: [string, readonly { readonly name: string }[]][] = [
    ['custodian', custodians],
    ['witness', script.witnesses],
    ['administrator', script.administrator === undefined ? [] : [script.administrator]],
  ];
  for (const [role, people] of roles) {
    for (const { name } of people) {
      const key = slugifyPersonName(name);
      const otherRole = seen.get(key);
      if (otherRole !== undefined) problems.push(`${name} is listed twice: as ${otherRole} and as ${role}`);
      seen.set(key, role);
    }
  }
  const keys = custodians.flatMap(({ pgp }) => pgp?.fingerprint ?? []);
  for (const [index, key] of keys.entries()) {
    if (keys.indexOf(key) !== index) problems.push(`two custodians have the same OpenPGP key ${key}`);
  }
  return problems;
}

/** Returns the errors in a script that verifies or restores a snapshot. */
export function validateSnapshotScript(script: BaseCeremonyScript): string[] {
  return [
    ...validateParticipants(script),
    ...(script.namespace === undefined
      ? []
      : ['namespace: not supported, because a snapshot covers the cluster and all its namespaces']),
  ];
}

/** Returns errors in the number of shares, the number of custodians and the threshold. */
export function validateShareCounts(script: {
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly unknown[];
}): string[] {
  const { shares, threshold, custodians } = script;
  const problems: string[] = [];
  if (custodians.length !== shares)
    problems.push(`shares is ${shares}, but ${custodians.length} custodians are listed`);
  if (threshold > shares) problems.push('the threshold is larger than the number of shares');
  if (threshold === 1 && shares > 1)
    problems.push('a threshold of 1 requires shares: 1; the server rejects any other number');
  return problems;
}

/** Script fields that identify a snapshot and its shares. */
export const SNAPSHOT_SCRIPT_FIELDS = {
  file: scriptFilePathSchema,
  /** Set `generation` or `roster` if the snapshot has no manifest and several generations match. */
  generation: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1))),
  roster: v.optional(scriptFilePathSchema),
} as const;

/** Returns the script's custodians, or an empty list if its kind has none. */
export function listCeremonyScriptCustodians(script: object): readonly Custodian[] {
  return (script as { custodians?: readonly Custodian[] }).custodians ?? [];
}

/** The file format of one kind of ceremony. */
export interface ScriptFormat<S extends BaseCeremonyScript = BaseCeremonyScript> {
  readonly name: string;
  readonly schema: v.GenericSchema<unknown, S>;
  /** Runs the validations that a schema cannot express, and returns all errors. */
  faults(script: S): readonly string[];
}
