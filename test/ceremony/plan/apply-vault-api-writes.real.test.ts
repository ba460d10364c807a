import { describe, expect, it } from 'vitest';
import { applyCeremonyScriptApiWrites } from '../../../src/ceremony/plan/apply-vault-api-writes.ts';
import type { CeremonyContext } from '../../../src/ceremony/engine/ceremony-kind.ts';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import { validateRecordLine } from '../../../src/record/line-format.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, sharedCluster } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { describeOn } from '../../support/only-on.ts';
import type { ApiWrite } from '../../../src/ceremony-protocol/scripts/api-write-schema.ts';

const POLICY = 'path "secret/*" {\n  capabilities = ["read"]\n}\n\n';

/** Each is given back by the server in another form than it was written in. */
const WRITES: readonly ApiWrite[] = [
  { path: 'sys/auth/approle', data: { type: 'approle', config: { default_lease_ttl: '1h', max_lease_ttl: '2h30m' } } },
  { path: 'sys/auth/userpass', data: { type: 'userpass' } },
  { path: 'sys/mounts/secret', data: { type: 'kv', options: { version: 2 }, config: { max_lease_ttl: '48h' } } },
  { path: 'sys/policies/acl/reader', data: { policy: POLICY } },
  {
    path: 'auth/approle/role/app',
    data: {
      token_policies: 'writer,reader',
      token_ttl: '15m',
      token_max_ttl: '1d',
      token_num_uses: 3,
      token_bound_cidrs: ['10.0.0.0/8', '127.0.0.1'],
      bind_secret_id: true,
    },
  },
  { path: 'auth/approle/role/list', data: { token_policies: ['writer', 'reader'], token_ttl: '900' } },
  { path: 'auth/userpass/users/erin', data: { password: 'correct horse battery', token_policies: ['reader'] } },
  { path: 'auth/approle/role/VaultAdminsProductionEuropeWest2', data: { token_policies: 'reader' } },
  { path: 'sys/mounts/versions', data: { type: 'kv-v2' } },
  { path: 'versions/config', data: { delete_version_after: '72h', max_versions: 5 } },
  {
    path: 'auth/token/roles/ci',
    data: {
      ...{ allowed_policies: ['alpha', 'Zeta'], disallowed_policies: 'Root', token_period: '72h' },
      token_bound_cidrs: ['10.0.0.1/32', '2001:db8::1/128', '2001:db8::/32'],
    },
  },
  { path: 'sys/quotas/rate-limit/all', data: { rate: 100, interval: '1m' } },
];

interface Room {
  readonly run: CeremonyContext;
  readonly events: RecordLine[];
  readonly asked: string[];
}

/** As much of a run as writes use; `agree` is what the administrator says. */
function room(agree = false): Room {
  const events: RecordLine[] = [];
  const asked: string[] = [];
  const run = {
    events,
    signal: new AbortController().signal,
    record: (event: RecordEvent) => {
      const checked = validateRecordLine({ seq: 1, time: '2027-01-12T10:00:00.000Z', prev: 'none', ...event });
      if (!checked.ok) return Promise.reject(new Error(checked.faults.join()));
      events.push(checked.line);
      return Promise.resolve();
    },
    people: {
      say: () => undefined,
      acceptException: (question: string) => {
        asked.push(question);
        return Promise.resolve(agree);
      },
    },
  };
  return { run: run as unknown as CeremonyContext, events, asked };
}

/** The events of a later ceremony with the same writes. A password cannot be compared, so it is written again. */
const expectedInLaterCeremony = (writes: readonly ApiWrite[]): readonly string[] =>
  writes.map(({ data }) => ('password' in data ? 'write' : 'note'));

const names = (events: readonly RecordLine[]): readonly string[] => events.map(({ event }) => event);

describe('first writes', () => {
  const live = sharedCluster({ peers: 1 });

  function session(): PeerSession {
    const [peer] = peersOf(live().cluster);
    if (peer === undefined) throw new Error('no peer');
    return peer.session(Secret.fromText(live().rootToken));
  }

  it('are made once, and found as they were written when they are made again', async () => {
    const first = room();
    await applyCeremonyScriptApiWrites(first.run, session(), WRITES);
    expect(names(first.events)).toEqual(WRITES.map(() => 'write'));
    const fields = first.events.map((one) => (one.event === 'write' ? one.fields : []));
    expect(fields[4]).toEqual(Object.keys(WRITES[4]?.data ?? {}).sort());

    const again = room();
    await applyCeremonyScriptApiWrites(again.run, session(), WRITES);
    expect(names(again.events)).toEqual(expectedInLaterCeremony(WRITES));

    await applyCeremonyScriptApiWrites(first.run, session(), WRITES);
    expect(names(first.events.slice(WRITES.length))).toEqual(WRITES.map(() => 'note'));

    const written = JSON.stringify([...first.events, ...again.events]);
    expect(written).not.toContain('correct horse');
    expect(written).not.toContain('capabilities');
    // The quota of 100 requests per minute would delay the later tests.
    await callPeer(live().cluster, 0, 'DELETE', 'sys/quotas/rate-limit/all', { token: live().rootToken });
  });

  it('change a password although every readable field matches, once for each write', async () => {
    const setPassword = (password: string): ApiWrite => ({
      path: 'auth/people/users/bo',
      data: { password, token_policies: ['reader'] },
    });
    const logIn = async (password: string): Promise<number> =>
      (await callPeer(live().cluster, 0, 'POST', 'auth/people/login/bo', { body: { password } })).status;
    const mount = { path: 'sys/auth/people', data: { type: 'userpass' } };
    await applyCeremonyScriptApiWrites(room().run, session(), [mount, setPassword('first')]);

    const { run, events } = room();
    await applyCeremonyScriptApiWrites(run, session(), [setPassword('second')]);
    expect(await logIn('second')).toBe(200);
    // A resume skips only the write that was recorded.
    await applyCeremonyScriptApiWrites(run, session(), [setPassword('second'), setPassword('third')]);
    expect(names(events)).toEqual(['write', 'note', 'write']);
    expect(await logIn('third')).toBe(200);
    // A root token plan applies its actions one at a time.
    await run.record({ event: 'plan.done', action: 1 });
    await applyCeremonyScriptApiWrites(run, session(), [setPassword('fourth')]);
    expect(await logIn('fourth')).toBe(200);
  });

  it('are not repeated where the server would refuse: an enabled mount, a check-and-set', async () => {
    const writes = [
      { path: 'sys/auth/once', data: { type: 'userpass', plugin_name: 'userpass' } },
      { path: 'quorate/data/once', data: { data: { a: 'b' }, options: { cas: 0 } } },
    ];
    const mount = { path: 'sys/mounts/quorate', data: { type: 'kv-v2' } };
    await applyCeremonyScriptApiWrites(room().run, session(), [mount]);
    // A new KV version 2 mount rejects requests while it initialises.
    await expect
      .poll(
        async () => (await callPeer(live().cluster, 0, 'GET', 'quorate/config', { token: live().rootToken })).status,
        { timeout: 10_000 },
      )
      .toBe(200);
    await applyCeremonyScriptApiWrites(room().run, session(), writes);
    const { run, events } = room();
    await applyCeremonyScriptApiWrites(run, session(), writes);
    expect(names(events)).toEqual(['note', 'note']);
  });

  it('are written again where the server has something else', async () => {
    const [write] = WRITES.filter(({ path }) => path === 'auth/approle/role/app');
    if (write === undefined) throw new Error('no such write');
    const changes: Readonly<Record<string, unknown>>[] = [
      { token_policies: ['reader'] },
      { token_ttl: '16m' },
      { token_num_uses: 4 },
      { bind_secret_id: false },
      { token_bound_cidrs: ['10.0.0.0/8'] },
    ];
    for (const body of changes) {
      const token = live().rootToken;
      await callPeer(live().cluster, 0, 'POST', write.path, { token, body });
      const { run, events } = room();
      await applyCeremonyScriptApiWrites(run, session(), [write]);
      expect(names(events), JSON.stringify(body)).toEqual(['write']);
    }
  });

  it('that somebody changed since are asked about, and only those that this ceremony made', async () => {
    const write = { path: 'sys/policies/acl/mended', data: { policy: POLICY } };
    const body = { policy: 'path "secret/*" { capabilities = ["list"] }' };
    for (const agree of [true, false]) {
      const { run, events, asked } = room(agree);
      await applyCeremonyScriptApiWrites(run, session(), [write]);
      await callPeer(live().cluster, 0, 'PUT', write.path, { token: live().rootToken, body });
      await applyCeremonyScriptApiWrites(run, session(), [write]);
      expect(asked).toHaveLength(1);
      expect(names(events).at(-1)).toBe(agree ? 'exception' : 'write');
      await callPeer(live().cluster, 0, 'DELETE', write.path, { token: live().rootToken });
    }
  });

  it('fail when the mount is of another type, and when the server says no', async () => {
    const { run } = room();
    expect(
      await codeOf(
        applyCeremonyScriptApiWrites(run, session(), [{ path: 'sys/auth/approle', data: { type: 'cert' } }]),
      ),
    ).toBe('server-error');
    expect(
      await codeOf(applyCeremonyScriptApiWrites(run, session(), [{ path: 'nowhere/at/all', data: { a: 1 } }])),
    ).toBe('server-error');
    const [peer] = peersOf(live().cluster);
    const stranger = peer?.session(Secret.fromText('s.AAAAAAAAAAAAAAAAAAAAAAAA'));
    if (stranger === undefined) throw new Error('no peer');
    expect(await codeOf(applyCeremonyScriptApiWrites(run, stranger, WRITES.slice(3, 4)))).toBe('denied');
  });

  it('fail when the server does not keep what was written', async () => {
    const { run } = room();
    const lost = { path: 'sys/policies/acl/MiXeD', data: { name: 'other', policy: POLICY } };
    expect(await codeOf(applyCeremonyScriptApiWrites(run, session(), [lost]))).toBe('server-response');
  });
});

describeOn('vault')('first writes on HashiCorp Vault', () => {
  const live = sharedCluster({ peers: 1, audit: false });

  it('are made once, the audit device too, and found again', async () => {
    const [peer] = peersOf(live().cluster);
    const session = peer?.session(Secret.fromText(live().rootToken));
    if (session === undefined) throw new Error('no peer');
    const writes: readonly ApiWrite[] = [
      { path: 'sys/audit/file', data: { type: 'file', options: { file_path: 'audit.log', log_raw: 'false' } } },
      ...WRITES,
      { path: 'sys/auth/ldap', data: { type: 'ldap' } },
      { path: 'auth/ldap/groups/VaultAdminsProductionEurope2', data: { policies: 'reader' } },
    ];
    const first = room();
    await applyCeremonyScriptApiWrites(first.run, session, writes);
    expect(names(first.events)).toEqual(writes.map(() => 'write').toSpliced(1, 0, 'note'));
    expect(first.events[1]).toMatchObject({ text: expect.stringContaining('not proved for standbys') as string });
    const again = room();
    await applyCeremonyScriptApiWrites(again.run, session, writes);
    expect(names(again.events)).toEqual(expectedInLaterCeremony(writes));
    await applyCeremonyScriptApiWrites(first.run, session, writes);
    expect(names(first.events.slice(writes.length + 1))).toEqual(writes.map(() => 'note'));
    expect(
      await codeOf(
        applyCeremonyScriptApiWrites(again.run, session, [
          { path: 'sys/audit/file', data: { type: 'file', options: { file_path: 'other.log' } } },
        ]),
      ),
    ).toBe('server-error');
  });
});
