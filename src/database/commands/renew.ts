import { formatDuration } from '../../core/duration.ts';
import { lookUpLease, renewLease, unknownLeaseError } from '../../credentials/lease.ts';
import { explainDatabaseRenewalError } from '../lease.ts';
import { formatTableToWidth } from '../../core/text-layout.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import { parseLeaseId, parseDurationSeconds } from '../cli/options.ts';

/** `quorate db renew LEASE...`: renews leases, up to their maximum TTL. */
export const command = defineCommand({
  arguments: [{ name: 'LEASE', variadic: true, description: 'a lease ID, as printed by quorate db creds' }],
  options: {
    by: { value: 'TIME', description: 'new TTL, counted from now (default: the original TTL)' },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate db renew database/creds/app-read/Q0ur8tE --by 30m',
      text: 'renews the lease for 30 minutes; exit 2 if it has expired',
    },
  ],
  async run(context, values, ids) {
    const incrementSeconds = parseDurationSeconds('by', values.by ?? '0s');
    ids.forEach(parseLeaseId);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const { signal } = context;
    const rows: { lease: string; seconds: number; expires: string; atMaximum: boolean }[] = [];
    for (const id of ids) {
      // An increment of 0 requests the role's TTL.
      const { lease } = await renewLease(session, id, incrementSeconds, { signal }, explainDatabaseRenewalError);
      const state = await lookUpLease(session, id, { signal });
      if (state === undefined) throw unknownLeaseError(id);
      const isCapped = incrementSeconds > 0 && lease.ttl < incrementSeconds - 1;
      if (isCapped)
        context.output.warn(`${id} has reached its maximum TTL: it expires in ${formatDuration(lease.ttl)}`);
      rows.push({ lease: id, seconds: lease.ttl, expires: new Date(lease.expires).toISOString(), atMaximum: isCapped });
    }
    context.output.result({ leases: rows }, (width) =>
      formatTableToWidth(
        rows.map((row) => [row.lease, formatDuration(row.seconds), row.expires]),
        ['lease', 'time left', 'expires'],
        width,
      ),
    );
    return undefined;
  },
});
