import { showDuration } from '../../core/duration.ts';
import { listLeases } from '../lease.ts';
import { EXIT } from '../../core/errors.ts';
import { fittedTable } from '../../core/layout.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { logIn } from '../../cli/log-in.ts';
import { checkMount, checkRole, roleOptions } from './options.ts';

/** `quorate db leases`: what lives, per role; 2 while any is stuck. */
export const command = defineCommand({
  arguments: [
    { name: 'ROLE', optional: true, variadic: true, description: 'list only the leases of these roles (default: all)' },
  ],
  options: { ...roleOptions, ...clusterOptions, ...loginOption },
  examples: [
    { command: 'quorate db leases', text: 'lists overdue leases first; exit 2 if there are any' },
    { command: 'quorate db leases app-migrate --format json', text: "one role's leases, for scripts" },
  ],
  async run(context, values, roles) {
    const mount = checkMount(values.mount);
    const { session: caller } = await logIn(context, values, { unchecked: true });
    const leases = await listLeases(caller, mount, roles.map(checkRole), { signal: context.signal });
    const { paint } = context.output;
    context.output.result({ leases }, (width) => {
      if (leases.length === 0) return ['There are no credentials.'];
      const rows = leases.map((one) => [
        one.role,
        one.stuck ? paint.bad('stuck') : paint.good('active'),
        one.stuck ? `overdue by ${showDuration(-one.ttl)}` : showDuration(one.ttl),
        one.issued.replace(/\.\d+/, ''),
        one.renewed === undefined ? '' : one.renewed.replace(/\.\d+/, ''),
        one.id,
      ]);
      return fittedTable(rows, ['role', 'state', 'time left', 'issued', 'renewed', 'lease'], width);
    });
    return leases.some(({ stuck }) => stuck) ? EXIT.refused : EXIT.done;
  },
});
