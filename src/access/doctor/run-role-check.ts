import { rethrowUnlessQuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, type DiagnosticCheckId } from '../../core/diagnostic-finding.ts';
import type { SubprocessRunner } from '../../core/programs/run.ts';
import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import type { ClusterSession } from '../../vault/cluster/peer.ts';
import { type ResourceChange, diffResources } from '../../vault/setup/diff.ts';
import type { VaultResource } from '../../vault/setup/resource.ts';
import type { LoadedAccessSetupFile } from '../setup-file-schema.ts';
import type { TestLoginMethod } from './login.ts';

export interface AuthRoleDiagnosticsRequest {
  readonly session: ClusterSession;
  readonly loaded: LoadedAccessSetupFile;
  readonly flavour: ServerProduct;
  readonly run: SubprocessRunner;
  /** By role, the logins that the user has for them. */
  readonly given: ReadonlyMap<string, TestLoginMethod>;
  /** Ends the examination; what it made is ended all the same. */
  readonly signal: AbortSignal;
}

/** A role of the file, whatever it is for. */
export interface RoleUnderTest {
  readonly name: string;
  /** On the server. */
  readonly path: string;
  readonly examine: () => Promise<readonly Finding[]>;
}

/** Seconds that all lasts that a doctor makes: so long after it was killed, nothing of it works any more. */
export const TEST_CREDENTIAL_TTL_SECONDS = 300;

/** What `look` finds. What kept it from that is a fault, so that the rest is looked at too. Throws only bugs. */
export async function runCheckReportingErrorsAsFindings(
  about: DiagnosticCheckId,
  look: () => Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  try {
    return await look();
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return [errorFinding(about, error.message, error.hint)];
  }
}

/**
 * Whether the server has these as the file says.
 * @param found changes that were found already. @throws as `diffResources`.
 */
export async function compareWithSetupFile(
  { session, signal }: AuthRoleDiagnosticsRequest,
  resources: readonly VaultResource[],
  found: readonly ResourceChange[] = [],
): Promise<readonly Finding[]> {
  const changes = [...found, ...(await diffResources(session, resources, signal))].filter(
    ({ state }) => state !== 'same',
  );
  if (changes.length === 0) return [okFinding('setup', 'the server matches the setup file')];
  return changes.map(({ resource: { path }, state }) => {
    const text = state === 'new' ? `${path} does not exist on the server` : `${path} differs from the setup file`;
    return errorFinding('setup', text, 'Run quorate access setup to review and apply the changes.');
  });
}
