import type { RecordEventName, RecordLine } from './events.ts';
import { renderHtmlCode, type HtmlContent, renderDefinitionList, type Html, safeHtml } from '../core/html.ts';
import { ROOT_TOKEN_HOLDER_NAME } from './issued-shares.ts';

const ENVELOPE = new Set(['seq', 'time', 'prev', 'mode', 'event', 'step', 'who']);

/** The title of each event in the report. The type requires an entry for every event. */
const TITLES: Readonly<Record<RecordEventName, string>> = {
  'ceremony.opened': 'Ceremony opened',
  'ceremony.resumed': 'Ceremony resumed after an interruption',
  'participant': 'Participant',
  'check': 'Check',
  'peer': 'Peer',
  'step.started': 'Step started',
  'step.skipped': 'Step skipped',
  'step.done': 'Step done',
  'request': 'Request',
  'people': 'Read aloud and recorded',
  'share.issued': 'Share issued',
  'share.proved': 'Share verified by its custodian',
  'share.accepted': 'Share accepted',
  'share.refused': 'Share refused',
  'receipt': 'Signed receipt from a remote custodian',
  'roster': 'Roster written',
  'write': 'Written',
  'login': 'Login',
  'capability.proved': 'Capability verified',
  'token.revoked': 'Token revoked',
  'destroyed': 'Destroyed',
  'snapshot': 'Snapshot',
  'exception': 'EXCEPTION',
  'error': 'Error',
  'lock': 'Ceremony lock',
  'operation.starting': 'Key operation about to start',
  'operation.not-started': 'Key operation not started: another was in progress',
  'capability.testing': "Testing the token's permissions by starting and cancelling a key operation",
  'operation.gone': 'Key operation no longer in progress',
  'share.offered': 'Submitting a new share for verification',
  'last-share.sending': 'Submitting the last share, which completes the operation',
  'last-share.void': 'The last share had no effect',
  'quorum.unproved': "Quorum not confirmed by custodians' signed receipts: shares must be submitted again",
  'audit.hashes': 'Audit log HMACs',
  'plan.done': "Action in the root token's plan completed",
  'tickets.bound': 'Custodian tickets (single-operation tokens)',
  'note': 'Note',
  'ceremony.closed': 'Ceremony closed',
};

/**
 * Returns `10:04:31` for `2027-01-12T10:04:31.120Z`. The report shows the date in its header and wherever it changes.
 */
export function formatTimeOfDay(time: string): string {
  return time.slice(11, 19);
}

/** Formats a timestamp as `2027-01-12 10:04:31`. */
export function formatDateTime(time: string): string {
  return `${time.slice(0, 10)} ${formatTimeOfDay(time)}`;
}

/** Renders one event with all its fields, so that the report omits nothing from the record. */
export function renderEventItem(line: RecordLine): Html {
  const fields = Object.entries(line).filter(([name]) => !ENVELOPE.has(name));
  const entries = fields.flatMap(([name, value]) => fieldEntries(name, value as unknown));
  const kind = line.event === 'exception' || line.event === 'error' ? 'exception' : '';
  return safeHtml`<li class="${kind}">
    <strong>${formatEventTitle(line)}</strong>
    <span class="soft">${formatTimeOfDay(line.time)} · event ${line.seq}</span> ${renderDefinitionList(entries)}
  </li> `;
}

function formatEventTitle(line: RecordLine): string {
  const who = 'who' in line ? line.who : undefined;
  if (line.event === 'share.issued' && who === ROOT_TOKEN_HOLDER_NAME) return 'Initial root token issued';
  return who === undefined ? TITLES[line.event] : `${TITLES[line.event]}: ${who}`;
}

function fieldEntries(name: string, value: unknown): readonly (readonly [string, HtmlContent])[] {
  if (name === 'fields' && typeof value === 'object' && value !== null && !Array.isArray(value)) {
    return Object.entries(value).map(([field, answer]) => [field, String(answer)] as const);
  }
  return [[formatFieldLabel(name), renderFieldValue(value)]];
}

/** Converts `clusterId` to `cluster id`. */
function formatFieldLabel(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/** Renders a field's value: digests and requests as code, arrays and objects as comma-separated lists. */
export function renderFieldValue(value: unknown): HtmlContent {
  if (value === undefined) return undefined;
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (typeof value === 'string')
    return /^sha256:|^SHA256:|^[A-Z]+ [a-z/]+\//.test(value) ? renderHtmlCode(value) : value;
  if (Array.isArray(value)) return value.length === 0 ? 'none' : value.map(String).join(', ');
  if (typeof value === 'object' && value !== null) {
    const members = Object.entries(value).map(
      ([name, member]) => `${formatFieldLabel(name)} ${formatPlainValue(member)}`,
    );
    return members.length === 0 ? 'nothing' : members.join(', ');
  }
  return formatPlainValue(value);
}

function formatPlainValue(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (value === null) return 'none';
  return typeof value === 'string' ? value : JSON.stringify(value);
}
