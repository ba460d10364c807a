import * as v from 'valibot';
import {
  normalisePersonName,
  isValidPersonName,
  hasCombiningMarks,
  describeInvalidName,
} from '../people/person-names.ts';
import { mayContainSecret, pathContainsSecret } from '../../core/secret-detection.ts';

/** The parts of a script that every kind of ceremony has, and the building blocks that several share. */

const oneLine = v.regex(/^[^\p{Cc}]*$/u, 'one line of text');
/** What goes into the record, perhaps only at the end: what that would refuse is refused before anything is changed. */
const recorded = v.check((text: string) => !mayContainSecret(text), 'this looks like a share or a token');

export const singleLineTextSchema = v.pipe(v.string(), v.minLength(1), v.maxLength(200), oneLine, recorded);
export const scriptFilePathSchema = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(1000),
  oneLine,
  v.check((text) => !pathContainsSecret(text), 'this path appears to contain a share or a token'),
);

/** A name that can also be a file's name and an SSH principal, in one spelling; see person-names.ts. */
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

export const peerNameSchema = v.pipe(v.string(), v.minLength(1), v.maxLength(253), oneLine);

/** A line for `sh` that restarts one peer. The record quotes it. */
export const restartCommandSchema = v.pipe(v.string(), v.trim(), v.minLength(1), v.maxLength(340), oneLine, recorded);

export const pgpKeySchema = v.strictObject({
  file: scriptFilePathSchema,
  /** All of it: the script's hash then binds the key. Blanks are for the eye. */
  fingerprint: v.pipe(
    v.string(),
    v.transform((text) => text.replace(/\s+/g, '').toUpperCase()),
    v.regex(/^([0-9A-F]{40}|[0-9A-F]{64})$/, 'the full fingerprint: 40 or 64 hexadecimal digits'),
  ),
});

const sshKey = v.strictObject({
  file: v.optional(scriptFilePathSchema),
  fingerprint: v.pipe(
    v.string(),
    v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/, 'a fingerprint as ssh-keygen -l prints it: SHA256:...'),
  ),
});

const person = {
  name: personNameSchema,
  affiliation: v.optional(singleLineTextSchema),
  ssh: v.optional(sshKey),
} as const;
const participant = v.strictObject(person);
/** Without a key only in a lab's init; kinds that issue shares refuse it. */
export const custodianSchema = v.strictObject({ ...person, pgp: v.optional(pgpKeySchema) });

/** Entries of the schema that every kind spreads into its own. */
export const COMMON_CEREMONY_SCRIPT_FIELDS = {
  title: singleLineTextSchema,
  cluster: v.pipe(v.string(), v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'the name of a cluster in quorate.yaml')),
  /** A namespace with a seal of its own, named from the root, in which the ceremony works instead of the cluster. */
  namespace: v.optional(ceremonyNamespaceSchema),
  place: v.optional(singleLineTextSchema),
  next: v.optional(singleLineTextSchema),
  administrator: v.optional(participant),
  witnesses: v.optional(v.array(participant), []),
  people: v.optional(
    v.array(
      v.strictObject({
        before: v.pipe(v.string(), v.regex(/^[a-z][a-z-]*$/, 'the id of a ceremony step, such as unseal')),
        say: v.pipe(v.string(), v.minLength(1), v.maxLength(400), oneLine, recorded),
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

/** `Alice Example` as a file name: `alice-example`. Names that differ only in signs give the same one; scripts refuse that. */
export function slugifyPersonName(name: string): string {
  const bare = (letters: string): string => letters.normalize('NFKD').replace(/\p{M}/gu, '');
  // An accent that fits no letter is lost like the others are; the vowel signs of a script are its own.
  const letters = hasCombiningMarks(name)
    ? normalisePersonName(name)
        .replace(/\P{M}+/gu, bare)
        .replace(/\p{Script=Inherited}/gu, '')
    : bare(name);
  return letters
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\p{M}]+/gu, '-')
    .replace(/^-+|-+$/g, '');
}

/** Faults in who takes part: two people of one name, a witness who holds a share. */
export function validateParticipants(script: BaseCeremonyScript, custodians: readonly Custodian[] = []): string[] {
  const faults: string[] = [];
  const seen = new Map<string, string>();
  const roles: [string, readonly { readonly name: string }[]][] = [
    ['custodian', custodians],
    ['witness', script.witnesses],
    ['administrator', script.administrator === undefined ? [] : [script.administrator]],
  ];
  for (const [role, people] of roles) {
    for (const { name } of people) {
      const key = slugifyPersonName(name);
      const other = seen.get(key);
      if (other !== undefined) faults.push(`${name} is listed twice: as ${other} and as ${role}`);
      seen.set(key, role);
    }
  }
  const keys = custodians.flatMap(({ pgp }) => pgp?.fingerprint ?? []);
  for (const [index, key] of keys.entries()) {
    if (keys.indexOf(key) !== index) faults.push(`two custodians have the same OpenPGP key ${key}`);
  }
  return faults;
}

/** The faults of a script that verifies or restores a snapshot. */
export function validateSnapshotScript(script: BaseCeremonyScript): string[] {
  return [
    ...validateParticipants(script),
    ...(script.namespace === undefined
      ? []
      : ['namespace: not supported, because a snapshot covers the cluster and all its namespaces']),
  ];
}

/** Faults in how many shares are issued, to whom, and how many of them will be needed. */
export function validateShareCounts(script: {
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly unknown[];
}): string[] {
  const { shares, threshold, custodians } = script;
  const faults: string[] = [];
  if (custodians.length !== shares) faults.push(`shares is ${shares}, but ${custodians.length} custodians are listed`);
  if (threshold > shares) faults.push('the threshold is larger than the number of shares');
  if (threshold === 1 && shares > 1)
    faults.push('a threshold of 1 requires shares: 1; the server rejects any other number');
  return faults;
}
