import { isDeepStrictEqual } from 'node:util';
import { fieldMatchesReadBack } from '../../core/documents/diff.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';
import { describeUnprovedAuditDevice } from './audit-device-notices.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';
import type { ApiWrite } from '../../ceremony-protocol/scripts/api-write-schema.ts';

/** The result of a comparison in which every returned field matches, but a written field is not returned. */
const PARTLY_COMPARED = 'partly compared';

/** A path that enables a mount or an audit device. The server rejects a second write to it. */
const ENABLE_PATH_PATTERN = /(?:^|\/)sys\/(?:auth|mounts|audit)\/(?!.*\/tune$)/;

/**
 * Applies reviewed writes in order and reads each back. Skips a write that is already in effect, so that a resumed
 * ceremony does not fail with "path is already in use". A write with a field that the server does not return, such as
 * a password, is in effect only if the record shows it. If a value that this ceremony wrote has since been corrected
 * manually, keeps it after a recorded confirmation.
 * @throws QuorateError `server-error`, `denied`; `server-response` if the value read back differs from the one written;
 * `outcome-unknown` if the old value is still there.
 */
export async function applyCeremonyScriptApiWrites(
  run: CeremonyContext,
  session: PeerSession,
  writes: readonly ApiWrite[],
): Promise<void> {
  for (const [index, { path, data }] of writes.entries()) {
    const before = await findDifferingFields(session, path, data);
    const skipReason = findSkipReason(run, { path, data }, writes.slice(0, index), before);
    if (skipReason !== undefined) {
      await run.record({ event: 'note', text: `POST ${path}: skipped, ${skipReason}` });
      continue;
    }
    if (isDifference(before) && wasWritten(run, path) && (await confirmKeepManualFix(run, path, before))) continue;
    await session.write(path, data, { signal: run.signal });
    await run.record({
      event: 'write',
      peer: session.peer.name,
      request: `POST ${path}`,
      fields: Object.keys(data).sort(),
      status: 200,
    });
    const unproved = describeUnprovedAuditDevice({ path, data });
    if (unproved !== undefined) await recordAndShowNote(run, unproved);
    const compare = (): Promise<string> => findDifferingFields(session, path, data);
    // An unreadable path may not have existed before, so it is no evidence of a stale read.
    const isStale = (current: string): boolean => current === before && isDifference(current);
    const after = await waitUntilChangeVisible(path, compare, isStale, { signal: run.signal });
    if (isDifference(after)) {
      throw new QuorateError('server-response', `${path} differs from what was just written, in: ${after}`, {
        hint: 'Correct the value on the server and resume the ceremony, which asks whether to keep your correction.',
      });
    }
  }
}

/** Returns the names of the written fields that the server now reports with other values, if any. */
export async function findChangedFields(session: PeerSession, { path, data }: ApiWrite): Promise<string | undefined> {
  const comparison = await findDifferingFields(session, path, data);
  return isDifference(comparison) ? comparison : undefined;
}

/** Reports whether a result of `findDifferingFields` names differing fields. */
function isDifference(comparison: string): boolean {
  return comparison !== 'none' && comparison !== 'unreadable' && comparison !== PARTLY_COMPARED;
}

/** Returns the reason not to send a write, or undefined if it must be sent. */
function findSkipReason(
  { events }: CeremonyContext,
  { path, data }: ApiWrite,
  earlierWrites: readonly ApiWrite[],
  comparison: string,
): string | undefined {
  if (comparison === 'none') return 'the server already matches the ceremony script';
  if (comparison !== PARTLY_COMPARED) return undefined;
  // The record has no values, so writes of the same fields to one path are distinguished by their order. Writes before
  // the last `plan.done` belong to other actions of a root token plan.
  const hasSameFields = (fields: readonly string[] = []): boolean =>
    isDeepStrictEqual(fields.toSorted(), Object.keys(data).sort());
  const recorded = events
    .slice(events.findLastIndex(({ event }) => event === 'plan.done') + 1)
    .filter((one) => one.event === 'write' && one.request === `POST ${path}` && hasSameFields(one.fields));
  const earlier = earlierWrites.filter((one) => one.path === path && hasSameFields(Object.keys(one.data)));
  if (recorded.length > earlier.length) return 'this ceremony has already written it';
  return ENABLE_PATH_PATTERN.test(path) ? 'already enabled; the fields that the server returns match' : undefined;
}

function wasWritten(run: CeremonyContext, path: string): boolean {
  return run.events.some((one) => one.event === 'write' && one.request === `POST ${path}`);
}

async function confirmKeepManualFix(run: CeremonyContext, path: string, fields: string): Promise<boolean> {
  const happened = `${path} has changed since the ceremony script wrote it: ${fields}`.slice(0, 390);
  run.people.say(`${happened}.`);
  if (!(await run.people.acceptException("Keep the server's current values, and skip this write.", 'fixed'))) {
    return false;
  }
  await run.record({
    event: 'exception',
    expected: 'the server matches what the ceremony script wrote',
    happened,
    decision: "the administrator typed a confirmation to keep the server's values instead of the ceremony script's",
    by: 'administrator',
  });
  return true;
}

/**
 * Returns the names of the fields that differ between `data` and the server's data at `path`, or `none`, or
 * `unreadable`. If the server does not return a field, such as a password, the result is `PARTLY_COMPARED` in place of
 * `none`; if it returns none of the fields, the result is `unreadable`.
 */
async function findDifferingFields(
  session: PeerSession,
  path: string,
  data: Readonly<Record<string, unknown>>,
): Promise<string> {
  const serverData = await readBackApiPath(session, path).catch((error: unknown) => {
    if (isQuorateError(error, 'server-error') || isQuorateError(error, 'denied')) return undefined;
    throw error;
  });
  if (!isRecord(serverData)) return 'unreadable';
  const serverFields = flattenMountConfig(serverData);
  const comparable = Object.entries(data).filter(([key]) => key in serverFields);
  if (comparable.length === 0 && Object.keys(data).length > 0) return 'unreadable';
  const different = comparable
    .filter(([key, value]) => !fieldMatchesReadBack(key, value, serverFields))
    .map(([key]) => key);
  if (different.length > 0) return different.join(', ');
  // The `options` of a KV version 2 write are not stored, and a repeated check-and-set would fail.
  const isCompared = (key: string): boolean => key in serverFields || (key === 'options' && 'metadata' in serverFields);
  return Object.keys(data).every(isCompared) ? 'none' : PARTLY_COMPARED;
}

/** Merges a mount's nested `config` into the top level, because a written field may be returned in either. */
export function flattenMountConfig(serverData: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const config = serverData['config'];
  return isRecord(config) ? { ...config, ...serverData } : serverData;
}

/** Reads `path`. An audit device has no read endpoint (Vault 1.14.0), so it is looked up in the list of devices. */
export async function readBackApiPath(session: PeerSession, path: string): Promise<unknown> {
  const device = /^sys\/audit\/(.+)$/.exec(path)?.[1];
  if (device === undefined) return session.read(path);
  const devices = await session.read(readPath('audits'));
  return isRecord(devices) ? devices[`${device}/`] : undefined;
}
