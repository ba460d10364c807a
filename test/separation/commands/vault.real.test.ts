// Servers: vault (the tests beside this file cover OpenBao)
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { ClusterPolicyExport } from '../../../src/separation/cluster-policy-export-schema.ts';
import { at } from '../../support/http.ts';
import { describeOn } from '../../support/only-on.ts';
import { PASSWORD } from '../../support/password.ts';
import { errorCode } from '../../support/quorate.ts';
import { ENTRY, NODES, rule, twoClusters } from './two-clusters.ts';

/** Nodes on OpenBao and on HashiCorp Vault, whose free edition has no namespaces. */

describeOn('vault')('a node on HashiCorp Vault', () => {
  // Both are exported whole before the tests begin.
  const both = twoClusters('openbao');
  const { ask, exportBoth, logIn, must, policy, run, told, user } = both;

  it('is proved separate from one on OpenBao, on which a server of each kind agrees', async () => {
    const { status, value } = await told('--check-with-server');
    expect(value).toMatchObject({ verdict: 'apart', breaches: [], doubts: [], secondEngine: { agreed: true } });
    expect(status).toBe(0);
  });

  it('has no namespace that an export could begin at', async () => {
    const ended = await run(['separation', 'export', '--cluster', 'south', '--unsigned', '--namespace', 'team']);
    expect([errorCode(ended), ended.status]).toEqual(['server-unsupported', 2]);
  });

  it('is not reached by tokens of deleted entities, which servers of each kind refuse', async () => {
    const accessors: Record<string, unknown>[] = [];
    for (const name of NODES) {
      const enter = async (who: string, type: string) => {
        await user(name, who, 'web');
        await must(name, `auth/userpass/users/${who}`, { token_type: type });
        const reply = await must(name, `auth/userpass/login/${who}`, { password: PASSWORD });
        const [token, entity, accessor] = ['client_token', 'entity_id', 'accessor'].map((key) =>
          at(reply, 'auth', key),
        );
        const isTaken = async () => (await ask(name, 'GET', 'auth/token/lookup-self', undefined, String(token))).status;
        return { entity: String(entity), accessor, isTaken };
      };
      const [deleted, batch] = [await enter('deleted', 'service'), await enter('batch', 'batch')];
      const [merged, other] = [await enter('merged', 'service'), await enter('other', 'service')];
      for (const { entity } of [deleted, batch]) await ask(name, 'DELETE', `identity/entity/id/${entity}`);
      // Two aliases at one mount cannot be merged.
      const alias = at(
        (await ask(name, 'GET', `identity/entity/id/${merged.entity}`)).body,
        'data',
        'aliases',
        0,
        'id',
      );
      await ask(name, 'DELETE', `identity/entity-alias/id/${String(alias)}`);
      await must(name, 'identity/entity/merge', { from_entity_ids: [merged.entity], to_entity_id: other.entity });
      expect(await Promise.all([deleted, batch, merged].map(({ isTaken }) => isTaken()))).toEqual([403, 403, 200]);
      accessors.push({ deleted: deleted.accessor, merged: merged.accessor });
    }
    await exportBoth();
    for (const [index, name] of NODES.entries()) {
      const text = await readFile(join(both.folder, `${name}.separation.json`), 'utf8');
      const { tokens } = JSON.parse(text) as ClusterPolicyExport;
      const exported = tokens.map(({ accessor }) => accessor);
      expect(exported).toContain(accessors[index]?.['merged']);
      expect(exported).not.toContain(accessors[index]?.['deleted']);
    }
  });

  it('is found where somebody reaches it, and the other node too', async () => {
    await policy('north', 'glob', 'path "mpc/*" { capabilities = ["read"] }');
    await user('north', 'alice', 'glob');
    await policy('south', 'writer', 'path "sys/policies/acl/web" { capabilities = ["update"] }');
    await user('south', 'alice', 'web', 'writer');
    await exportBoth();
    const { status, value } = await told();
    expect([status, value.verdict, value.doubts]).toEqual([5, 'broken', []]);
    const [breach] = value.breaches.filter(({ code }) => code === 'read-threshold');
    expect(breach?.who).toContain('alice');
    expect(breach?.ways.map(({ node }) => node)).toEqual(['north', 'south']);
    // Which is so.
    const token = await logIn('south', 'alice');
    const wide = { policy: rule(ENTRY, 'read') };
    expect((await ask('south', 'GET', ENTRY, undefined, token)).status).toBe(403);
    expect((await ask('south', 'POST', 'sys/policies/acl/web', wide, token)).status).toBe(204);
    expect((await ask('south', 'GET', ENTRY, undefined, token)).status).toBe(200);
  });

  it('is found by what fills in a template with a slash, which this server lets in', async () => {
    await policy('north', 'glob', 'path "mpc/*" { capabilities = ["read"] }');
    await user('north', 'dave', 'glob');
    await policy('south', 'home', 'path "mpc/data/{{identity.entity.metadata.home}}" { capabilities = ["read"] }');
    await user('south', 'dave', 'home');
    const accessor = at((await ask('south', 'GET', 'sys/auth')).body, 'data', 'userpass/', 'accessor');
    const metadata = { home: 'treasury/envelopes' };
    const id = at(await must('south', 'identity/entity', { name: 'dave', metadata }), 'data', 'id');
    await must('south', 'identity/entity-alias', { name: 'dave', canonical_id: id, mount_accessor: accessor });
    await exportBoth();
    const { value } = await told('--check-with-server');
    expect(value).toMatchObject({ verdict: 'broken', doubts: [], secondEngine: { agreed: true } });
    const [breach] = value.breaches.filter(({ who }) => who.includes('dave'));
    expect(breach?.ways.map(({ node }) => node)).toEqual(['north', 'south']);
    // Which is so.
    expect((await ask('south', 'GET', ENTRY, undefined, await logIn('south', 'dave'))).status).toBe(200);
  });

  it('is not proved where it has logins of which nothing is known', async () => {
    await must('south', 'sys/auth/github', { type: 'github' });
    for (const file of ['south.separation.json', 'south.separation.json.sig']) await rm(join(both.folder, file));
    const ended = await run(['separation', 'export', '--cluster', 'south', '--key', 'signer']);
    expect([ended.status, ended.stdout]).toEqual([
      5,
      expect.stringContaining('unread  auth/github: quorate does not know'),
    ]);
    const { status, value } = await told();
    expect(status).toBe(5);
    expect(value.doubts.map(({ cluster, what }) => `${cluster ?? ''} ${what}`)).toContainEqual(
      expect.stringMatching(/^south .*auth\/github/),
    );
  });
});
