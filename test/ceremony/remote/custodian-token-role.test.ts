import { expect, it } from 'vitest';
import { loadCeremonyScript } from '../../../src/ceremony/engine/load-ceremony-script.ts';
import { buildCustodianTokenRoleAndPolicyRequests } from '../../../src/ceremony-protocol/tickets/custodian-token-role.ts';
import { readCeremonyTemplate } from '../../../src/core/files/ceremony-templates.ts';
import { CEREMONY_LOCK_LOCATION } from '../../../src/ceremony-protocol/cluster/ceremony-lock-location.ts';

it('ships a root token plan with the same writes as an init', async () => {
  const { text, file } = await readCeremonyTemplate('remote-custodians');
  const { script } = await loadCeremonyScript(text, file);
  const writes = buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount).map((one) => ({
    action: 'write',
    ...one,
  }));
  expect(script).toHaveProperty('plan', [expect.objectContaining({ action: 'read' }), ...writes, expect.anything()]);
});

it.each([
  ['a namespace', 'shares: 5', 'namespace: team/a\nshares: 5', 'does not cover namespaces'],
  ['a write of its own to the same path', 'acl/ceremony-tickets', 'acl/ceremony-remote', 'remove one of the two'],
])('refuses remote-custodians in an init script with %s', async (_what, from, to, message) => {
  const { text, file } = await readCeremonyTemplate('init');
  await expect(loadCeremonyScript(text.replace(from, to), file)).rejects.toMatchObject({
    faults: expect.arrayContaining([{ message: expect.stringContaining(message) as string }]) as unknown,
  });
});
