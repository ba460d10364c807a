import type { VaultSession } from '../vault-session.ts';
import type { RevocationByIdempotencyKeyResult } from '../idempotency.ts';
import { revokeDatabaseLease } from '../lease.ts';
import { lookUpLease } from '../../credentials/lease.ts';
import { clampRequestTimeoutMs, type RevokeRetryOptions } from '../../credentials/revoke.ts';
import { QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import { formatTable } from '../../core/text-layout.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import {
  parseLeaseId,
  parseDatabaseMount,
  parseDatabaseRoleName,
  databaseMountOption,
  parseDurationSeconds,
} from '../cli/options.ts';

const options = {
  'idempotency-key': {
    value: 'KEY',
    description: 'with --role: revoke the credential issued for this idempotency key, and delete its stored copy',
  },
  'role': { value: 'ROLE', description: 'with --idempotency-key: the role of the credential' },
  ...databaseMountOption,
  'timeout': { value: 'TIME', description: 'how long to keep trying, for each lease (default: 1m)' },
  ...clusterOptions,
  ...loginOption,
} as const;

interface Row extends RevocationByIdempotencyKeyResult {
  /** Set if the server had no such lease, so that a mistyped ID does not look like a revoked credential. */
  readonly unknown?: true;
}

function formatRow({ lease, at, unknown }: Row): readonly string[] {
  if (lease === null)
    return ["a crashed job's lease", `its token was revoked at ${at}, which also revokes the credential`];
  return [
    lease,
    unknown === true ? 'not found on the server: expired, already revoked, or wrong ID' : `revoked at ${at}`,
  ];
}

/** `quorate db revoke LEASE...`: revokes leases synchronously, and verifies that the server no longer has them. */
export const command = defineCommand({
  arguments: [{ name: 'LEASE', optional: true, variadic: true, description: 'a lease ID' }],
  options,
  examples: [
    {
      command: 'quorate db revoke database/creds/app-read/Q0ur8tE',
      text: 'revokes one lease; exit 5 if the revocation cannot be confirmed',
    },
    {
      command: 'quorate db revoke --role app-read --idempotency-key "$JOB_KEY"',
      text: 'revokes the credential that db creds issued for this idempotency key',
    },
  ],
  async run(context, values, ids) {
    const seconds = parseDurationSeconds('timeout', values.timeout ?? '1m');
    const keyOptions = parseIdempotencyKeyOptions(values);
    if ((keyOptions === undefined) === (ids.length === 0)) {
      throw new QuorateError('usage', 'specify either lease IDs, or --role with --idempotency-key');
    }
    ids.forEach(parseLeaseId);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const retryOptions = {
      timeoutMs: seconds * 1000,
      onError: (error: QuorateError) => {
        context.output.warn(`the lease is not revoked yet: ${error.message}`);
      },
    };
    const rows =
      keyOptions === undefined
        ? await revokeAll(session, ids, retryOptions)
        : [
            await (
              await import('../idempotency.ts')
            ).revokeByIdempotencyKey(session, { ...keyOptions, ...retryOptions, signal: context.signal }),
          ];
    context.output.result({ revoked: rows }, () => formatTable(rows.map(formatRow)));
    return undefined;
  },
});

interface IdempotencyKeyOptions {
  readonly mount: string;
  readonly role: string;
  readonly key: string;
}

function parseIdempotencyKeyOptions(values: OptionValues<typeof options>): IdempotencyKeyOptions | undefined {
  const { role, mount } = values;
  const key = values['idempotency-key'];
  if (key === undefined && role === undefined) return undefined;
  if (key === undefined || role === undefined)
    throw new QuorateError('usage', '--role and --idempotency-key must be used together');
  return { key, role: parseDatabaseRoleName(role), mount: parseDatabaseMount(mount) };
}

/** Tries to revoke every lease, even after a failure, and throws the first failure at the end. */
async function revokeAll(
  session: VaultSession,
  ids: readonly string[],
  retryOptions: RevokeRetryOptions,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  let failure: Error | undefined;
  for (const lease of ids) {
    try {
      const isUnknown = await isUnknownLease(session, lease, retryOptions.timeoutMs);
      rows.push({
        lease,
        ...(await revokeDatabaseLease(session, lease, retryOptions)),
        ...(isUnknown ? { unknown: true } : {}),
      });
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      failure ??= error;
    }
  }
  if (failure !== undefined) throw failure;
  return rows;
}

/** Reports whether the server has no such lease. Returns false if the lookup is denied or fails. */
async function isUnknownLease(session: VaultSession, id: string, timeoutMs: number): Promise<boolean> {
  try {
    return (await lookUpLease(session, id, { timeout: clampRequestTimeoutMs(timeoutMs) })) === undefined;
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return false;
  }
}
