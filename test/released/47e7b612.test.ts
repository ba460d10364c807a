import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadAccessSetupFile } from '../../src/access/setup-file-schema.ts';
import { loadCeremonyScript } from '../../src/ceremony/engine/load-ceremony-script.ts';
import type { RecordVerification } from '../../src/record/verify.ts';
import { loadConfig } from '../../src/config/config.ts';
import { loadDatabaseSetup } from '../../src/database/setup/schema.ts';
import { readWatchState } from '../../src/watch/follow/state-file.ts';
import { createWatchRules } from '../../src/watch/create-rules.ts';
import { AuditLogWatcher } from '../../src/watch/watcher.ts';
import { faultsOf } from '../support/completion.ts';
import { quorateHere } from '../support/quorate.ts';
import { RELEASED } from '../support/released.ts';

const FOLDER = join(RELEASED, '47e7b612');
const DESK = join(FOLDER, 'desk');
const LOADERS = { config: loadConfig, access: loadAccessSetupFile, database: loadDatabaseSetup };

describe('the files of 47e7b612', () => {
  it.each(readdirSync(join(FOLDER, 'manual')).filter((name) => name.endsWith('.yaml')))('%s is read', async (name) => {
    const load = LOADERS[name.slice(0, name.indexOf('-')) as keyof typeof LOADERS];
    expect(await load(join(FOLDER, 'manual', name))).toBeDefined();
  });

  it.each(readdirSync(join(FOLDER, 'scripts')))('%s is a script', async (name) => {
    const { script } = await loadCeremonyScript(readFileSync(join(FOLDER, 'scripts', name), 'utf8'), name);
    expect(`${script.ceremony}.yaml`).toBe(name);
  });

  it('pin the TLS roots of nodes', async () => {
    const { wallets } = await loadConfig(join(FOLDER, 'manual/config-node-tls-1.yaml'));
    expect(wallets['treasury']?.nodes['north']?.['tls-root']).toMatch(/^MII/);
  });
});

describe('what 47e7b612 wrote', () => {
  const [drill = ''] = readdirSync(join(DESK, 'ceremonies'));

  it('ties its record to the audit log', async () => {
    const record = join('ceremonies', drill);
    expect(await faultsOf(join(DESK, record))).toEqual([]);
    const args = ['ceremony', 'verify', record, '--audit', 'audit.log.gz', '--format', 'json'];
    const { audit } = JSON.parse((await quorateHere(args, { cwd: DESK })).stdout) as RecordVerification;
    expect([audit?.calls.map(({ state }) => state), audit?.others]).toEqual([['found', 'found', 'found'], []]);
  });

  it('explains its drill and its setup to the watch, and not the change by hand', async () => {
    const { stdout } = await quorateHere(['watch', '--once', 'audit.log.gz', '--format', 'json'], { cwd: DESK });
    expect(JSON.parse(stdout)).toMatchObject({ alerts: [{ what: 'policy changed: update sys/policies/acl/by-hand' }] });
  });

  it('gives the watch its open alerts and what its rules had learnt', async () => {
    const state = await readWatchState(join(DESK, 'watch.json'));
    expect(Object.values(state?.logs ?? {})).toMatchObject([{ places: [{ offset: 427_242 }] }]);
    const rules = createWatchRules();
    const watcher = new AuditLogWatcher({ rules, tell: () => undefined }, state);
    expect(watcher.open).toHaveLength(1);
    const learnt = Object.entries(state?.rules ?? {}).filter(([name]) => name in rules);
    expect(learnt).toHaveLength(5);
    expect(JSON.parse(JSON.stringify(watcher.save().rules))).toMatchObject(Object.fromEntries(learnt));
  });
});
