import { realpath } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { defined } from '../../core/defined.ts';
import type { SshKeygen } from '../../core/programs/ssh-keygen.ts';
import { QuorateError, isQuorateError } from '../../core/errors.ts';
import { readBounded, readText } from '../../core/files/files.ts';
import { counted } from '../../core/layout.ts';
import type { AuditTie } from './audit/tie.ts';
import {
  CHECK_FILE,
  RECORD_FILE,
  REPORT_FILE,
  type RecordPlace,
  SIGNATURES,
  SUMS_FILE,
  hashFile,
  listFolder,
} from './folder.ts';
import { finding, type VerifyFinding, type VerifyFindingJson } from './finding.ts';
import { sha256 } from './line.ts';
import { checkText, parseSums } from './outputs.ts';
import { type Participant, type Role, participants, signerName } from './participants.ts';
import { type ReadRecord, readRecord } from './read.ts';
import { renderReport } from './report.ts';
import { type SignerResult, checkSigners } from './verify-signers.ts';
import { digestWords, namesDigest } from './words.ts';

/** A verification in the JSON output of `ceremony verify`. */
export type VerificationJson = Omit<Verification, 'findings'> & { readonly findings: readonly VerifyFindingJson[] };

export interface Verification {
  /** True only when nothing failed and nothing was left unchecked. */
  readonly ok: boolean;
  readonly rehearsal: boolean;
  /** Which ceremony the record says it is of; undefined when its first line cannot be read. */
  readonly ceremony?: CeremonyName;
  readonly head: string;
  readonly words: string;
  readonly events: number;
  readonly findings: readonly VerifyFinding[];
  readonly signers: readonly SignerResult[];
  /** Where it was compared with audit logs. */
  readonly audit?: AuditTie;
}

interface CeremonyName {
  readonly id: string;
  readonly title: string;
  readonly cluster: string;
  readonly opened: string;
  /** The time of the last event. */
  readonly ended: string;
}

export interface VerifyOptions {
  readonly place: RecordPlace;
  /** The checker's own file of keys (ssh-keygen(1), ALLOWED SIGNERS). Without it no signature counts. */
  readonly allowedSigners?: string | undefined;
  /** The checker's own list of keys that count no more (a KRL, or public keys). */
  readonly revokedKeys?: string | undefined;
  /** Roles of which everybody must have signed, and there must be somebody. */
  readonly require?: readonly Role[];
  /** The head that people wrote down, as digits or words. */
  readonly head?: string | undefined;
  readonly sshKeygen: SshKeygen;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Verifies a ceremony's folder: the record's chain and schema, its outputs, and who signed it.
 * What is wrong inside the folder is in the result.
 * @throws QuorateError `file-missing`, `file-invalid` (no record there, no such file of keys), `usage` (a file of keys
 *   from within the folder, which whoever made the folder could have written), and as `SshKeygen`.
 */
export async function verifyFolder(options: VerifyOptions): Promise<Verification> {
  const { place, allowedSigners, revokedKeys } = options;
  for (const own of [allowedSigners, revokedKeys]) if (own !== undefined) await refuseInside(place.folder, own);
  const record = await readRecord(place.record);
  const people = participants(record.lines);
  const findings = [
    ...recordFindings(record),
    ...headFindings(record, options.head),
    ...(await outputFindings(place, record)),
  ];
  const signatures = await checkSigners({
    folder: join(place.folder, SIGNATURES),
    record,
    people,
    allowedSigners,
    revokedKeys,
    sshKeygen: options.sshKeygen,
    signal: options.signal,
  });
  findings.push(...signatures.findings, ...roleFindings(options, people, signatures.signers));
  return {
    ok: findings.every(({ severity }) => severity === 'ok' || severity === 'note'),
    rehearsal: record.lines.some(({ mode }) => mode === 'REHEARSAL'),
    ...defined({ ceremony: ceremonyName(record) }),
    head: record.head,
    words: digestWords(record.head).join(' '),
    events: record.lines.length,
    findings,
    signers: signatures.signers,
  };
}

function ceremonyName({ lines }: ReadRecord): CeremonyName | undefined {
  const [first] = lines;
  if (first?.event !== 'ceremony.opened') return undefined;
  const { id, title, cluster, time } = first;
  return { id, title, cluster, opened: time, ended: lines.at(-1)?.time ?? time };
}

function recordFindings(record: ReadRecord): VerifyFinding[] {
  const findings: VerifyFinding[] = record.faults.map(({ line, message }) => finding('record', 'error', message, line));
  const count = record.lines.length.toString();
  if (findings.length === 0) findings.push(finding('record', 'ok', `${count} events, hash chain intact`));
  if (!record.closed)
    findings.push(finding('record', 'error', 'the ceremony is not closed: events could still be added'));
  for (const { line, message } of record.notes) findings.push(finding('record', 'note', message, line));
  const exceptions = record.lines.filter(({ event }) => event === 'exception').length;
  if (exceptions > 0) {
    findings.push(
      finding(
        'record',
        'note',
        counted(exceptions, 'recorded exception: review it', 'recorded exceptions: review them'),
      ),
    );
  }
  return findings;
}

function headFindings(record: ReadRecord, head: string | undefined): VerifyFinding[] {
  if (head === undefined) return [];
  return namesDigest(head, record.head)
    ? [finding('head', 'ok', "the record's hash matches --head")]
    : [finding('head', 'error', "the record's hash does NOT match --head: wrong record, or a typing error")];
}

async function outputFindings(place: RecordPlace, record: ReadRecord): Promise<VerifyFinding[]> {
  const findings: VerifyFinding[] = [];
  const fail = (text: string, line?: number): void => {
    findings.push(finding('outputs', 'error', text, line));
  };
  const note = (text: string): void => {
    findings.push(finding('outputs', 'note', text));
  };
  const text = await readIfThere(join(place.folder, SUMS_FILE));
  if (text === undefined) fail(`${SUMS_FILE} is missing or unreadable`);
  const parsed = parseSums(text ?? '');
  if (!parsed.ok) fail(`${SUMS_FILE}: ${parsed.message}`, parsed.line);
  const sums = parsed.ok ? parsed.sums : new Map<string, string>();

  const last = record.lines.at(-1);
  const outputs = last?.event === 'ceremony.closed' ? last.outputs : {};
  for (const [name, digest] of [...sums, ...Object.entries(outputs)]) {
    const found = await digestIfThere(place.folder, name);
    if (found === undefined) fail(`${name} is missing, or is not a regular file`);
    else if (found !== digest) fail(`${name} has changed since the ceremony closed`);
  }
  if (parsed.ok && text !== undefined && sums.get(RECORD_FILE) !== sha256(record.bytes)) {
    fail(`${SUMS_FILE} does not list the checksum of this ${RECORD_FILE}`);
  }
  const derived = [RECORD_FILE, REPORT_FILE, CHECK_FILE];
  const present = await listFolder(place.folder);
  for (const name of present) {
    if (!sums.has(name) && !Object.hasOwn(outputs, name)) note(`${printable(name)} is not an output of the ceremony`);
    else if (!Object.hasOwn(outputs, name) && !derived.includes(name)) note(`${name} is not covered by the signatures`);
  }
  const differs = async (name: string, make: (lines: ReadRecord['lines']) => string): Promise<boolean> =>
    present.includes(name) && (await readIfThere(join(place.folder, name))) !== make(record.lines);
  if (record.faults.length === 0) {
    if (await differs(REPORT_FILE, renderReport)) {
      note(`${REPORT_FILE} was written by another version of quorate, or edited: read \`ceremony report\` instead`);
    }
    if (record.closed && (await differs(CHECK_FILE, checkText))) {
      note(
        `${CHECK_FILE} was written by another version of quorate, or edited: use the commands in the manual instead`,
      );
    }
  }
  if (findings.every(({ severity }) => severity !== 'error')) {
    findings.unshift(
      finding(
        'outputs',
        'ok',
        `${sums.size} files unchanged, ${Object.keys(outputs).length} of them covered by the record`,
      ),
    );
  }
  return findings;
}

function roleFindings(
  { require = [], allowedSigners }: VerifyOptions,
  people: readonly Participant[],
  signers: readonly SignerResult[],
): VerifyFinding[] {
  const signed = new Set(signers.filter(({ signature }) => signature === 'signed').map(({ name }) => name));
  const findings: VerifyFinding[] = [];
  for (const role of new Set(require)) {
    const holders = people.filter(({ roles }) => roles.includes(role)).map(({ name }) => name);
    const missing = holders.filter((name) => !signed.has(name));
    if (holders.length === 0) findings.push(finding('roles', 'error', `no ${role} took part`));
    else if (missing.length > 0)
      findings.push(finding('roles', 'error', `missing ${role} signatures: ${missing.join(', ')}`));
    else findings.push(finding('roles', 'ok', `${role}: signed by ${holders.join(', ')}`));
  }
  if (allowedSigners !== undefined && signed.size === 0) {
    findings.push(finding('signatures', 'error', 'no key in the allowed signers file has signed this record'));
  }
  return findings;
}

async function refuseInside(folder: string, keys: string): Promise<void> {
  await readBounded(keys);
  const [inside, outside] = await Promise.all([realpath(keys), realpath(folder)]);
  if (inside.startsWith(outside + sep)) {
    throw new QuorateError('usage', 'the key file must be outside the record being verified', {
      hint: 'Keys that come with a record cannot be trusted. Use a file of keys that you got directly from the participants.',
    });
  }
}

async function readIfThere(path: string): Promise<string | undefined> {
  return await readText(path, 64 << 20).catch(ignoreFile);
}

async function digestIfThere(folder: string, name: string): Promise<string | undefined> {
  return await hashFile(folder, name).catch(ignoreFile);
}

function ignoreFile(error: unknown): undefined {
  if (isQuorateError(error, 'file-missing') || isQuorateError(error, 'file-invalid')) return undefined;
  throw error;
}

function printable(name: string): string {
  return signerName(name) === '' ? 'a file' : name.replaceAll(/\p{Cc}|\p{Cf}/gu, '?');
}
