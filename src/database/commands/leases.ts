import { formatDuration } from '../../core/duration.ts';
import { listDatabaseLeases } from '../lease.ts';
import { EXIT } from '../../core/errors.ts';
import { formatTableToWidth } from '../../core/text-layout.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import { parseDatabaseMount, parseDatabaseRoleName, databaseMountOption } from '../cli/options.ts';

/** `quorate db leases`: lists the leases of each role. Exits with 2 if any revocation is overdue. */
export const command = defineCommand({
  arguments: [
    { name: 'ROLE', optional: true, variadic: true, description: 'list only the leases of these roles (default: all)' },
  ],
  options: { ...databaseMountOption, ...clusterOptions, ...loginOption },
  examples: [
    { command: 'quorate db leases', text: 'lists overdue leases first; exit 2 if there are any' },
    { command: 'quorate db leases app-migrate --format json', text: "lists one role's leases as JSON, for scripts" },
  ],
  async run(context, values, roles) {
    const mount = parseDatabaseMount(values.mount);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const leases = await listDatabaseLeases(session, mount, roles.map(parseDatabaseRoleName), {
      signal: context.signal,
    });
    const { paint } = context.output;
    context.output.result({ leases }, (width) => {
      if (leases.length === 0) return ['There are no credentials.'];
      const rows = leases.map((lease) => [
        lease.role,
        lease.stuck ? paint.bad('stuck') : paint.good('active'),
        lease.stuck ? `overdue by ${formatDuration(-lease.ttl)}` : formatDuration(lease.ttl),
        lease.issued.replace(/\.\d+/, ''),
        lease.renewed === undefined ? '' : lease.renewed.replace(/\.\d+/, ''),
        lease.id,
      ]);
      return formatTableToWidth(rows, ['role', 'state', 'time left', 'issued', 'renewed', 'lease'], width);
    });
    return leases.some(({ stuck }) => stuck) ? EXIT.refused : EXIT.done;
  },
});
