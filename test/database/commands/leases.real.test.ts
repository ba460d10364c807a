// Servers: openbao (only OpenBao has pagination_limit)
import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { sessionAt } from '../../support/session.ts';

const shared = sharedBroker({ engine: 'postgresql' });

describe('db leases', () => {
  it('lists every lease once under a policy that limits lists and requires the parameter limit', async () => {
    const { live, run, runHere, ci, withPolicies } = shared();
    const ids: string[] = [];
    for (const role of ['read', 'read', 'read', 'write']) {
      ids.push((JSON.parse((await runHere(['db', 'creds', role], ci)).stdout) as { lease: { id: string } }).lease.id);
    }
    const policy = `
      path "sys/leases/lookup" { capabilities = ["update"] }
      path "sys/leases/lookup/*" {
        capabilities = ["list", "sudo"]
        pagination_limit = 1
        required_parameters = ["limit"]
      }`;
    await sessionAt(live).write('sys/policies/acl/paged', { policy });
    const { status, stdout, stderr } = await run(['db', 'leases', '--format', 'json'], await withPolicies('paged'));
    expect(status, stderr).toBe(0);
    expect(stdout.match(/database\/creds\/[^"]+/g)?.toSorted()).toEqual(ids.toSorted());
  });
});
