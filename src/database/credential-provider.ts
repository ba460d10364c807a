import { isQuorateError, QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import type { ActiveLease } from '../credentials/active-lease.ts';
import type {
  CredentialHeldByProgram,
  CredentialProvider,
  RevocationResult,
  CredentialRevokeOptions,
} from '../credentials/credential.ts';
import { createLeaseIssuer } from '../credentials/lease-issuer.ts';
import type { CredentialProviderContext } from '../credentials/credential-provider-context.ts';
import type { DatabaseAddress } from './drivers/driver-interface.ts';
import { databaseIdempotencyKey, createDatabaseSecretSource } from './idempotency.ts';
import { type DatabaseCredential, explainDatabaseRenewalError, issueDatabaseCredential } from './lease.ts';
import { listConflictingDatabaseVariables } from './output/conflicting-client-settings.ts';
import {
  type CredentialFields,
  toCredentialFields,
  type EnvVariableToFieldMap,
  listValuesToMask,
  buildCredentialVariables,
} from './output/credential-fields.ts';
import type { CredentialFileKind, CredentialFolder } from './output/credential-files.ts';
import {
  buildDatabaseLeaseReport,
  describeRevocationAtEndOfRun,
  type DatabaseLeaseReport,
  leaseReportToRevocationResult,
} from './lease-report.ts';
import { isPermanentDatabaseError } from './classify-errors.ts';
import { type DatabaseLoginTarget, revokeDatabaseUser } from './revoke.ts';
import { databaseTokenRoleName } from './token-role.ts';

/** A role of the database engine, and the form in which the program gets its credentials. */
export interface DatabaseCredentialSpec {
  readonly mount: string;
  readonly role: string;
  /** Undefined if nothing needs the database's address. No credential is requested before it settles. */
  readonly target: Promise<DatabaseAddress | undefined>;
  readonly mapping: (target: DatabaseAddress | undefined) => Promise<EnvVariableToFieldMap>;
  /** A prefix for every variable name. */
  readonly prefix: string;
  readonly file: { readonly kind: CredentialFileKind; readonly folder: () => Promise<CredentialFolder> } | undefined;
  /** A descriptor on which the program reads the credential as JSON. */
  readonly descriptor: number | undefined;
  /** Whether the database itself has to confirm the revocation. */
  readonly prove: boolean;
  /** Returns the address at which quorate itself logs in to the database, if it is known. */
  readonly resolveLoginTarget: () => Promise<DatabaseLoginTarget | undefined>;
  /** Receives the full report of the program's last credential. */
  readonly onReceipt?: ((receipt: DatabaseLeaseReport) => void) | undefined;
}

/** Provides a dynamic database user. */
export function createDatabaseCredentialProvider(
  spec: DatabaseCredentialSpec,
  context: CredentialProviderContext,
): CredentialProvider {
  const { mount, role, prove, resolveLoginTarget } = spec;
  const { login, idempotencyKey: key, revokeTimeoutMs, warn } = context;
  const name = `${mount}/${role}`;
  const source = createDatabaseSecretSource(mount, role);
  const issueLease = createLeaseIssuer<DatabaseCredential>(
    {
      ...source,
      name,
      key: key === undefined ? undefined : databaseIdempotencyKey(login.session, { mount, role, key }),
      tokenRole: databaseTokenRoleName(role),
      explainRenewal: explainDatabaseRenewalError,
      isRefusal: isPermanentDatabaseError,
      async request(session, options) {
        // The token is created while the address is looked up.
        await spec.target;
        return source.request(session, options);
      },
    },
    context,
  );

  const revoke = async (
    active: ActiveLease<DatabaseCredential>,
    { isLast, program }: CredentialRevokeOptions,
    shouldProve: boolean,
  ): Promise<RevocationResult> => {
    const ended = new Date().toISOString();
    const outcome = await revokeDatabaseUser(active, {
      isLast,
      prove: shouldProve,
      timeoutMs: revokeTimeoutMs,
      resolveLoginTarget: () => resolveLoginTarget().catch(() => undefined),
      issueAnother: () => issueDatabaseCredential(active.token.session, mount, role),
      warn,
    });
    active.secret.password.wipe();
    const receipt = buildDatabaseLeaseReport({ role, active, program, ended, outcome });
    if (isLast) spec.onReceipt?.(receipt);
    const revocation = leaseReportToRevocationResult(receipt);
    if (receipt.revoked !== null) return revocation;
    return active.withRecheck(revocation, (laterRevocation) => describeRevocationAtEndOfRun(receipt, laterRevocation));
  };

  return async (options) => {
    const active = await issueLease(options);
    let input: CredentialHeldByProgram['input'];
    let isDelivered = false;
    return active.provide(
      async () => {
        if (options.previous === undefined) active.warnOfExpiry();
        const fields = toCredentialFields(active.secret, await spec.target);
        const { variables, write } = await prepareDelivery(spec, fields);
        if (spec.descriptor !== undefined) {
          const { renderCredentialJson } = await import('./output/credential-files.ts');
          input = { descriptor: spec.descriptor, text: Secret.fromText(renderCredentialJson(fields)) };
        }
        return {
          kind: 'database',
          name,
          delivery: spec.file === undefined ? 'variables' : 'files',
          variables: new Map([...variables].map(([variable, value]) => [spec.prefix + variable, value])),
          overriddenBy: spec.prefix === '' ? listConflictingDatabaseVariables(variables) : [],
          ...(input === undefined ? {} : { input }),
          secrets: listValuesToMask(fields),
          async install() {
            if (prove && options.previous === undefined)
              await assertProvable(await resolveLoginTarget(), active.secret);
            await write?.();
            isDelivered = true;
          },
        };
      },
      (revokeOptions) => {
        input?.text.wipe();
        // A credential that was never given to a program needs no verification in the database.
        const wasUsed = isDelivered && (!revokeOptions.isLast || revokeOptions.program !== undefined);
        return revoke(active, revokeOptions, prove && wasUsed);
      },
    );
  };
}

async function prepareDelivery(
  { file, mapping }: DatabaseCredentialSpec,
  fields: CredentialFields,
): Promise<{ readonly variables: ReadonlyMap<string, string>; readonly write?: () => Promise<unknown> }> {
  if (file === undefined) return { variables: buildCredentialVariables(fields, await mapping(fields.target)) };
  const folder = await file.folder();
  return { variables: folder.variables(file.kind, fields), write: () => folder.write(file.kind, fields) };
}

/**
 * Checks that the valid credential can log in at the address. Otherwise a rejection after the revocation would prove
 * nothing.
 */
async function assertProvable(
  loginTarget: DatabaseLoginTarget | undefined,
  credential: DatabaseCredential,
): Promise<void> {
  if (loginTarget === undefined)
    throw new QuorateError('bug', "--prove needs the database's address to verify the revocation");
  const { openAndTestDatabaseSession } = await import('./verify-user-revoked.ts');
  try {
    await (await openAndTestDatabaseSession(await loginTarget.databases(), loginTarget.target, credential)).close();
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    throw new QuorateError(
      error.code,
      `the program was not started, because --prove (verify the revocation) could not log in to the database: ${error.message}`,
      {
        hint: `${error.hint ?? ''} Use --prove-at to verify the revocation at another database address.`.trim(),
      },
    );
  }
}
