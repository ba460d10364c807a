import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { mountKv } from '../../support/kv.ts';
import { addUser, briefly, callerOf, foundIn } from '../support.ts';

const SECRETS = 220;
const POLICY = `
path "kv/*" { capabilities = ["create", "read", "update", "list"] }
path "sys/leases/lookup/*" { capabilities = ["list", "sudo"] }`;

const shared = sharedBroker({ engine: 'postgresql' });

it('is silent about what jobs and people do with quorate all day', async () => {
  const { live, run, ci, folder } = shared();
  const call = callerOf(live);
  await call('POST', 'sys/auth/userpass', { body: { type: 'userpass' } });
  await mountKv(live, 'kv');
  const ada = { ...ci, BAO_TOKEN: await addUser(live, 'ada', POLICY) };
  await writeFile(join(folder, 'new-key'), '#!/bin/sh\necho \'{"key": "new"}\'\n', { mode: 0o700 });
  for (let index = 0; index < SECRETS; index += 1) {
    await call('POST', `kv/data/app-${index}`, { body: { data: { key: 'old' } } });
  }
  const work: readonly (readonly [Readonly<Record<string, string>>, ...string[]])[] = [
    ...Array.from({ length: 5 }, () => [ci, 'db', 'exec', 'read', '--', 'true'] as const),
    [ada, 'exec', '--kv', 'kv/app-1#key=KEY', '--', 'true'],
    [ada, 'secrets', 'due', 'kv', '--every', '90d'],
    [ada, 'secrets', 'rotate', 'kv/app-1', '--', './new-key'],
  ];
  const found = await foundIn(live, async () => {
    for (const [env, ...args] of work) {
      const ended = await run(args, env);
      expect([args, ended.status], ended.stderr).toEqual([args, 0]);
    }
  });
  expect(briefly(found)).toEqual([]);
});
