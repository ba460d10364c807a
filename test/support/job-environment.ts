import { buildChildProcessEnvironment } from '../../src/credentials/child-process-environment.ts';
import { listConflictingDatabaseVariables } from '../../src/database/output/conflicting-client-settings.ts';

/** Returns the environment of a program that gets these variables of a database credential. */
export const jobEnvironment = (
  callers: Readonly<Record<string, string>>,
  variables: ReadonlyMap<string, string>,
): Record<string, string> =>
  buildChildProcessEnvironment(callers, [
    { name: 'database/test', variables, overriddenBy: listConflictingDatabaseVariables(variables) },
  ]);
