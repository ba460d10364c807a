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
  /** The logins given with `--try`, by role. */
  readonly testLogins: ReadonlyMap<string, TestLoginMethod>;
  /** Aborts the checks. Test credentials are still revoked. */
  readonly signal: AbortSignal;
}

/** A role of any kind from the setup file. */
export interface RoleUnderTest {
  readonly name: string;
  /** The role's API path. */
  readonly path: string;
  readonly check: () => Promise<readonly Finding[]>;
}

/** TTL of all test credentials, which limits how long they stay valid if the command is killed. */
export const TEST_CREDENTIAL_TTL_SECONDS = 300;

/**
 * Runs a check and turns a QuorateError into an error finding, so that later checks still run. Rethrows other errors.
 */
export async function runCheckReportingErrorsAsFindings(
  checkId: DiagnosticCheckId,
  check: () => Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  try {
    return await check();
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return [errorFinding(checkId, error.message, error.hint)];
  }
}

/**
 * Compares resources on the server with the setup file.
 * @param knownChanges changes that were already detected.
 * @throws as `diffResources`.
 */
export async function compareWithSetupFile(
  { session, signal }: AuthRoleDiagnosticsRequest,
  resources: readonly VaultResource[],
  knownChanges: readonly ResourceChange[] = [],
): Promise<readonly Finding[]> {
  const changes = [...knownChanges, ...(await diffResources(session, resources, signal))].filter(
    ({ state }) => state !== 'same',
  );
  if (changes.length === 0) return [okFinding('setup', 'the server matches the setup file')];
  return changes.map(({ resource: { path }, state }) => {
    const text = state === 'new' ? `${path} does not exist on the server` : `${path} differs from the setup file`;
    return errorFinding('setup', text, 'Run quorate access setup to review and apply the changes.');
  });
}
