import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { mayContainSecret, pathContainsSecret } from '../../core/secret-detection.ts';
import { AUDIT_HMAC_PATTERN } from '../../vault/audit/hmacs.ts';

/**
 * The closed schema of a record's events. What is not named here cannot be written, so that a share, a token,
 * a PIN or an OTP has no place. Text that people typed goes through `freeText`, which refuses what looks like one.
 */

const containsNoSecret = v.check((text: string) => !mayContainSecret(text), 'must not contain a share or a token');
const oneLine = v.regex(/^[^\p{Cc}\p{Cs}\u2028\u2029]*$/u, 'must not contain control characters');

/** An address, a path of the API, a file's path: innocent unless a whole share or token is in it. */
const place = v.pipe(
  v.string(),
  v.minLength(1),
  v.maxLength(4096),
  oneLine,
  v.check((text) => !pathContainsSecret(text), 'must not contain a share or a token'),
);
/** Whether a record takes this as an address or a path. */
export const isAddressOrPathSafeToRecord = (text: string): boolean => v.is(place, text);
/** A name, an identifier. */
const line = v.pipe(v.string(), v.minLength(1), v.maxLength(400), oneLine, containsNoSecret);
export const MAX_FREE_TEXT_LENGTH = 400;
/** Words of people or servers: one line, bounded, nothing that could be a share or a token in it. */
const freeText = v.pipe(v.string(), v.maxLength(MAX_FREE_TEXT_LENGTH), oneLine, containsNoSecret);
const digest = v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/));
const coordinate = v.pipe(v.string(), v.regex(/^[0-9a-f]{2}$/));
/** As audit devices write it (`sys/audit-hash`). */
const hmac = v.pipe(v.string(), v.regex(AUDIT_HMAC_PATTERN));
const salt = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/));
const whole = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
/** Exactly as `Date.toISOString` writes it. */
const utc = v.pipe(
  v.string(),
  v.regex(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/),
  v.check((text) => !Number.isNaN(Date.parse(text)), 'invalid timestamp'),
);
/** A whole OpenPGP fingerprint (version 4: 40 hexadecimal digits, version 6: 64), blanks allowed. */
const pgp = v.pipe(
  v.string(),
  v.maxLength(100),
  v.regex(/^[0-9A-F ]+$/i),
  v.check((text) => [40, 64].includes(text.replaceAll(' ', '').length), 'must be a full fingerprint'),
);
/** The fingerprint of an SSH key, as `ssh-keygen -l` prints it. */
const ssh = v.pipe(v.string(), v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/));
const value = v.union([freeText, digest, v.pipe(v.number(), v.finite()), v.boolean(), v.null()]);
const facts = v.record(v.pipe(v.string(), v.regex(/^[a-z][a-z0-9 _-]{0,60}$/i), containsNoSecret), value);
const step = v.optional(line);
const operation = v.picklist(['rotation', 'drill', 'root-token']);
/** The quorate that wrote the record; its build is `source` when it ran from its source. */
const program = v.strictObject({ version: line, build: v.union([digest, v.literal('source')]) });

const EVENTS = {
  'ceremony.opened': v.strictObject({
    id: line,
    kind: line,
    title: line,
    cluster: line,
    namespace: v.optional(line),
    shares: v.optional(whole),
    threshold: v.optional(whole),
    script: digest,
    scriptFile: v.optional(place),
    quorate: program,
    place: v.optional(freeText),
  }),
  'ceremony.resumed': v.strictObject({ from: digest, quorate: program }),
  'participant': v.strictObject({
    step,
    role: v.picklist(['administrator', 'custodian', 'witness', 'scribe', 'auditor']),
    name: line,
    affiliation: v.optional(freeText),
    pgp: v.optional(pgp),
    ssh: v.optional(ssh),
  }),
  'check': v.strictObject({
    step,
    code: line,
    ok: v.boolean(),
    finding: freeText,
    mend: v.optional(freeText),
    accepted: v.optional(freeText),
    facts: v.optional(facts),
  }),
  'peer': v.strictObject({
    step,
    peer: line,
    address: place,
    certificate: v.optional(digest),
    flavour: line,
    version: line,
    seal: line,
    state: v.picklist(['uninitialised', 'sealed', 'standby', 'active', 'unreachable']),
    skew: v.optional(v.pipe(v.number(), v.integer())),
    clusterId: v.optional(line),
    shares: v.optional(whole),
    threshold: v.optional(whole),
  }),
  'step.started': v.strictObject({ step: line, id: line, title: line, who: line }),
  'step.skipped': v.strictObject({ step: line, id: line, title: line, reason: freeText }),
  'step.done': v.strictObject({ step: line, id: line }),
  'request': v.strictObject({ step, peer: line, request: place, expected: facts, actual: facts }),
  'people': v.strictObject({
    step,
    say: freeText,
    fields: v.record(line, freeText),
    purpose: v.optional(v.literal('snapshot')),
  }),
  'share.issued': v.strictObject({
    step,
    who: v.optional(line),
    pgp: v.optional(pgp),
    file: line,
    ciphertext: digest,
  }),
  'share.proved': v.strictObject({
    step,
    who: v.optional(line),
    pgp: v.optional(pgp),
    x: coordinate,
    salt,
    fingerprint: digest,
    generation: whole,
    how: freeText,
  }),
  'share.accepted': v.strictObject({
    step,
    who: v.optional(line),
    x: coordinate,
    fingerprint: v.optional(digest),
    generation: v.optional(whole),
    peer: line,
    request: place,
    expected: facts,
    actual: facts,
    nonce: v.optional(line),
  }),
  'share.refused': v.strictObject({ step, who: v.optional(line), reason: line, peer: v.optional(line) }),
  /** What a custodian who was not in the room handed over: signed by their key, and kept as a file. */
  'receipt': v.strictObject({ step, who: line, ssh, file: line, digest, answer: freeText }),
  'roster': v.strictObject({ step, generation: whole, file: line, digest }),
  'write': v.strictObject({ step, peer: line, request: place, fields: v.array(line), status: whole }),
  'login': v.strictObject({ step, method: line, mount: line, policies: v.array(line), root: v.boolean() }),
  'capability.proved': v.strictObject({
    step,
    what: freeText,
    request: place,
    started: v.boolean(),
    cancelled: v.boolean(),
    nonce: v.optional(line),
  }),
  'token.revoked': v.strictObject({ step, accessor: line, proof: freeText }),
  'destroyed': v.strictObject({ step, what: freeText, how: freeText }),
  'snapshot': v.strictObject({ step, file: place, digest, size: whole }),
  'exception': v.strictObject({ step, expected: freeText, happened: freeText, decision: freeText, by: line }),
  /** `asking`: somebody left at a question. */
  'error': v.strictObject({ step, code: line, message: freeText, asking: v.optional(v.boolean()) }),
  /** By these a resumed ceremony knows how far it got. Notes are for people alone. */
  'lock': v.strictObject({ step, state: v.picklist(['taken', 'uncertain', 'released', 'lost']) }),
  /** Before the request, so that an operation whose reply was lost is known as this ceremony's. */
  'operation.starting': v.strictObject({ step, operation }),
  /** Somebody else had one under way: what is found later is theirs. */
  'operation.not-started': v.strictObject({ step, operation }),
  /** A peer that leads was asked, and holds the operation with this nonce no more. */
  'operation.gone': v.strictObject({ step, peer: line, nonce: line }),
  /** Written before an operation is started as a test. `capability.proved` follows when it is cancelled. */
  'capability.testing': v.strictObject({
    step,
    purpose: v.picklist(['rotate-root-key', 'rotate-recovery-key', 'generate-root']),
  }),
  /** A new share, before it is given to the verification with this nonce. */
  'share.offered': v.strictObject({ step, x: coordinate, nonce: line }),
  /** Before the share that may complete the operation: from here on only a plain answer says what is so. */
  'last-share.sending': v.strictObject({ step, operation }),
  /** What was announced by that has had no effect, or has none any more. */
  'last-share.void': v.strictObject({
    step,
    operation,
    reason: v.picklist(['refused', 'not given', 'no token alive']),
  }),
  /** A root key was written anew, and nothing shows that a quorum wanted it: the shares are given again. */
  'quorum.unproved': v.strictObject({ step }),
  /**
   * What the server's audit devices write in place of a nonce, or of a root token's accessor, by the name of the device;
   * and why some or all are missing. With `of: 'reply'`, the HMACs are of the reply that started the operation with this
   * nonce, which Vault 2 logs in place of the nonce.
   */
  'audit.hashes': v.strictObject({
    step,
    nonce: v.optional(line),
    accessor: v.optional(line),
    of: v.optional(v.literal('reply')),
    hashes: v.record(line, hmac),
    missing: v.optional(v.picklist(['no audit device', 'no login', 'denied', 'no answer'])),
  }),
  /** An action of the plan, counted from 1. */
  'plan.done': v.strictObject({ step, action: whole }),
  'tickets.bound': v.strictObject({ step, meaning: v.optional(freeText) }),
  'note': v.strictObject({ step, text: freeText }),
  'ceremony.closed': v.strictObject({
    result: v.literal('complete'),
    outputs: v.record(line, digest),
    next: v.optional(freeText),
  }),
} as const;

export type RecordEventName = keyof typeof EVENTS;

/** What a caller gives to `append` for one event: its name and its own fields. */
export type RecordEvent = {
  [N in RecordEventName]: { readonly event: N } & v.InferInput<(typeof EVENTS)[N]>;
}[RecordEventName];

export type RecordEventByName<N extends RecordEventName> = Extract<RecordEvent, { readonly event: N }>;

const ENVELOPE = {
  seq: whole,
  time: utc,
  prev: v.union([digest, v.literal('none')]),
  mode: v.optional(v.literal('REHEARSAL')),
} as const;

/** One line of a record: the event in its envelope. */
export type RecordLine = RecordEvent & {
  /** From 1. */
  readonly seq: number;
  readonly time: string;
  /** `sha256:` of the bytes of the line before, without its newline; `none` in the first. */
  readonly prev: string;
  readonly mode?: 'REHEARSAL';
};

export type RecordLineByEventName<N extends RecordEventName> = Extract<RecordLine, { readonly event: N }>;

/** The lines of some events, in their order. */
export function filterRecordLines<L extends RecordEvent, N extends RecordEventName>(
  lines: readonly L[],
  ...names: readonly N[]
): readonly Extract<L, { readonly event: N }>[] {
  return lines.filter((line): line is Extract<L, { readonly event: N }> =>
    (names as readonly string[]).includes(line.event),
  );
}

/** The line that a record begins with. @throws QuorateError `record-invalid` when these lines begin otherwise. */
export function getCeremonyOpenedEvent([first]: readonly RecordLine[]): RecordLineByEventName<'ceremony.opened'> {
  if (first?.event === 'ceremony.opened') return first;
  throw new QuorateError('record-invalid', 'the record does not begin with a ceremony.opened event', {
    hint: 'Run quorate ceremony verify for details.',
  });
}

/** The checks with this code, in their order. */
export function findRecordedChecks(
  lines: readonly RecordLine[],
  code: string,
): readonly RecordLineByEventName<'check'>[] {
  return filterRecordLines(lines, 'check').filter((line) => line.code === code);
}

const compiled = new Map<string, v.GenericSchema<RecordLine>>();

/** The valibot schema of one whole line (envelope and event), by event name; made once for each name. */
export function getRecordLineSchema(name: string): v.GenericSchema<RecordLine> | undefined {
  if (!Object.hasOwn(EVENTS, name)) return undefined;
  const known = compiled.get(name);
  if (known !== undefined) return known;
  const schema = v.strictObject({ ...ENVELOPE, event: v.literal(name), ...EVENTS[name as RecordEventName].entries });
  // The entries are those of the event that `name` names, which the compiler cannot follow.
  const typed = schema as unknown as v.GenericSchema<RecordLine>;
  compiled.set(name, typed);
  return typed;
}
