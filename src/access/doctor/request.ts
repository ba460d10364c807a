import { rethrowBug } from '../../core/errors.ts';
import { fault, type Finding, ok, type CheckId } from '../../core/finding.ts';
import type { RunProgram } from '../../core/programs/run.ts';
import type { Flavour } from '../../vault/flavour.ts';
import type { ClusterSession } from '../../vault/peer.ts';
import { type Change, findChanges } from '../../vault/setup/changes.ts';
import type { Resource } from '../../vault/setup/resource.ts';
import type { LoadedAccess } from '../schema.ts';
import type { Way } from './login.ts';

export interface ExamineRequest {
  readonly session: ClusterSession;
  readonly loaded: LoadedAccess;
  readonly flavour: Flavour;
  readonly run: RunProgram;
  /** By role, the logins that the user has for them. */
  readonly given: ReadonlyMap<string, Way>;
  /** Ends the examination; what it made is ended all the same. */
  readonly signal: AbortSignal;
}

/** A role of the file, whatever it is for. */
export interface Patient {
  readonly name: string;
  /** On the server. */
  readonly path: string;
  readonly examine: () => Promise<readonly Finding[]>;
}

/** Seconds that all lasts that a doctor makes: so long after it was killed, nothing of it works any more. */
export const SHORT = 300;

/** What `look` finds. What kept it from that is a fault, so that the rest is looked at too. Throws only bugs. */
export async function attempt(about: CheckId, look: () => Promise<readonly Finding[]>): Promise<readonly Finding[]> {
  try {
    return await look();
  } catch (error) {
    rethrowBug(error);
    return [fault(about, error.message, error.hint)];
  }
}

/**
 * Whether the server has these as the file says.
 * @param found changes that were found already. @throws as `findChanges`.
 */
export async function compare(
  { session, signal }: ExamineRequest,
  resources: readonly Resource[],
  found: readonly Change[] = [],
): Promise<readonly Finding[]> {
  const changes = [...found, ...(await findChanges(session, resources, signal))].filter(
    ({ state }) => state !== 'same',
  );
  if (changes.length === 0) return [ok('setup', 'the server matches the setup file')];
  return changes.map(({ resource: { path }, state }) => {
    const text = state === 'new' ? `${path} is not on the server` : `${path} differs from the setup file`;
    return fault('setup', text, 'Run quorate access setup to review and apply the changes.');
  });
}
