// Servers: openbao, vault, vault-1.21
import { cpSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { command } from '../../../src/record/commands/verify.ts';
import { RecordedCeremonies } from '../../../src/record/audit/load-ceremony-records.ts';
import { type AuditVerificationOptions, verifyAgainstAuditLogs } from '../../../src/record/audit/verify.ts';
import { openAuditLog } from '../../../src/vault/audit/read.ts';
import type { RecordVerificationJson } from '../../../src/record/verify.ts';
import type { Command } from '../../../src/cli/command.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { AuditEntry } from '../../../src/vault/audit/entry.ts';
import type { WatchFinding } from '../../../src/watch/finding.ts';
import { AuditLogParser } from '../../../src/vault/audit/parser.ts';
import { createWatchRules } from '../../../src/watch/create-rules.ts';
import { AuditLogWatcher } from '../../../src/watch/watcher.ts';
import { unwrapResponseData } from '../../../src/vault/responses/parse.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { eventsOf } from '../../support/completion.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { at } from '../../support/http.ts';
import { ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { planOf } from '../../support/root-token.ts';
import { prepareRotation, restarting, rosterOf, rotationScript } from '../../support/rotation.ts';
import { FLAVOUR, PATHS, SERVER } from '../../support/server.ts';
import { capture } from '../../ceremony/commands/ceremony/context.ts';
import { fetchAuditHashes } from '../../../src/vault/audit/hmacs.ts';
import { toRecordFindingJson } from '../../../src/record/verification-finding.ts';

describe(`records of ceremonies and the audit log of ${SERVER}`, () => {
  const extra = FLAVOUR === 'openbao' ? 'unsafe_allow_api_audit_creation = true' : '';
  const shared = sharedCluster({ peers: 1, audit: false, extra });
  let records = '';
  let log = '';

  /** One that was enabled again has a new salt. */
  async function enableAudit(): Promise<void> {
    const { cluster, rootToken: token } = shared();
    await callPeer(cluster, 0, 'DELETE', 'sys/audit/main', { token });
    const body = { type: 'file', options: { file_path: log } };
    expect(await callPeer(cluster, 0, 'PUT', 'sys/audit/main', { token, body })).toMatchObject({ status: 204 });
  }

  /** Brings a record to the others. */
  function keep(folder = ''): string {
    const kept = join(records, basename(folder));
    cpSync(folder, kept, { recursive: true });
    return kept;
  }

  async function verify(
    folder: string,
  ): Promise<{ readonly verification: RecordVerificationJson; readonly said: string }> {
    const { context, lines, results } = capture(dirname(folder));
    await command.run(context, { audit: [log] } as unknown as Parameters<Command['run']>[1], [folder]);
    return { verification: results[0] as RecordVerificationJson, said: lines.join('\n') };
  }

  /** What is not as it should be in the logs; nobody signs in these tests. */
  const wrongIn = ({ findings }: Pick<RecordVerificationJson, 'findings'>): readonly string[] =>
    findings.flatMap(({ about, outcome, text }) =>
      about === 'audit log' && (outcome === 'fail' || outcome === 'unchecked') ? [`${outcome}: ${text}`] : [],
    );

  beforeAll(async () => {
    const folder = await temporaryFolder();
    records = join(folder, 'records');
    log = join(folder, 'audit.log');
    await enableAudit();
  });

  it('tie a drill, a root token and a rotation, and name a root token that was made by hand', async () => {
    const live = shared();
    const { cluster } = live;
    const roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    const drill = await prepareRotation({ live, script: { ceremony: 'drill' }, roster });
    await drill.start();
    const token = await ceremonyToken(live);
    const [one = '', two = ''] = live.shares;
    const root = await quorumCeremony({ peers: peersOf(cluster), token, script: planOf(), givers: [one, two] });
    await root.start();
    const kept = [drill.folder, root.folder].map(keep);
    const crew = await madeUpCustodians('Dana', 'Eli');
    const script = rotationScript(crew, 2);
    const rotation = await prepareRotation({ live, script, roster, crew, onAct: restarting(live) });
    await rotation.start();
    kept.push(keep(rotation.folder));
    for (const folder of kept) {
      const { verification, said } = await verify(folder);
      expect(wrongIn(verification)).toEqual([]);
      const states = (verification.audit?.calls ?? []).map(({ state }) => state);
      expect(states[0]).toBe('found');
      expect(states.every((state) => state === 'found' || (SERVER === 'vault-1.21' && state === 'not logged'))).toBe(
        true,
      );
      expect(said.split('\n').filter((line) => line.length > 80 && line.includes('audit log'))).toEqual([]);
    }

    const base = PATHS.generateRoot;
    const asked = { token: live.rootToken };
    const attempt = await callPeer(cluster, 0, 'PUT', `${base}/attempt`, { ...asked, body: {} });
    const nonce = at(unwrapResponseData(attempt.body), 'nonce');
    for (const key of [...rotation.newShares().values()]) {
      const given = await callPeer(cluster, 0, 'PUT', `${base}/update`, { ...asked, body: { key, nonce } });
      expect(given.status).toBe(200);
    }
    const { verification } = await verify(kept[2] ?? '');
    expect(wrongIn(verification)).toEqual([
      expect.stringMatching(/^fail: operation without a ceremony record: generation of a root/),
    ]);

    const ceremonies = new RecordedCeremonies(records);
    await ceremonies.refresh();
    const owners: (string | undefined)[] = [];
    const isRecorded = ({ rule }: WatchFinding, entry: AuditEntry): boolean => {
      if (rule === 'quorum-operation' && entry.request.path === `${base}/update`)
        owners.push(ceremonies.ceremonyOf(entry));
      return true;
    };
    const watcher = new AuditLogWatcher({ rules: createWatchRules(), isRecorded, tell: () => undefined });
    for (const timed of new AuditLogParser().push(readFileSync(log))) watcher.see(timed, { log });
    expect(owners).toEqual([basename(kept[1] ?? ''), basename(kept[1] ?? ''), undefined, undefined]);
  });

  it('stay tied when the device is enabled again, if they have the HMACs', async () => {
    const live = shared();
    const token = await ceremonyToken(live);
    const whole = await eventsOf(join(records, await drillIn(records)));
    const released = whole.filter(({ event }) => event !== 'audit.hashes');
    const session = peersOf(live.cluster)[0]!.session(Secret.fromText(token));
    const compare = async (options: Pick<AuditVerificationOptions, 'lines' | 'ask'>): Promise<readonly string[]> => {
      const { findings } = await verifyAgainstAuditLogs({
        ...options,
        logs: [openAuditLog(log)],
        others: () => Promise.resolve([]),
      });
      return wrongIn({ findings: findings.map(toRecordFindingJson) }).filter(
        (text) => !text.startsWith('fail: operation without a ceremony record'),
      );
    };
    const ask: AuditVerificationOptions['ask'] = (text) => fetchAuditHashes(session, text);
    expect(await compare({ lines: released })).not.toEqual([]);
    // Vault 2 logs an HMAC of the reply, which no server can tell afterwards.
    const later = SERVER === 'vault' ? [expect.stringContaining('by path and time only')] : [];
    expect(await compare({ lines: released, ask })).toEqual(later);
    await enableAudit();
    expect(await compare({ lines: released, ask })).not.toEqual([]);
    expect(await compare({ lines: whole })).toEqual([]);
    session.close();
  });
});

async function drillIn(records: string): Promise<string> {
  const ceremonies = new RecordedCeremonies(records);
  await ceremonies.refresh();
  return ceremonies.all().find(({ kind }) => kind === 'drill')?.id ?? '';
}
