import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { safeParse } from 'valibot';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { authSchema } from '../../src/config/auth-methods.ts';
import { loadDatabaseSetup } from '../../src/database/setup/schema.ts';
import { loadCeremonyScript } from '../../src/ceremony/engine/load-ceremony-script.ts';
import { loadRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import { loadConfig } from '../../src/config/config.ts';
import { RELEASED } from '../support/released.ts';

const FILES = join(RELEASED, 'files');
const scripts = readdirSync(join(FILES, 'scripts'));

describe('files as the released version took them', () => {
  it('describe clusters, logins and wallets', async () => {
    const { clusters } = await loadConfig(join(FILES, 'quorate.yaml'));
    expect(clusters['prod-eu']).toMatchObject({ namespace: 'platform', auth: { method: 'approle' } });
    const { wallets } = await loadConfig(join(FILES, 'wallets.yaml'));
    expect(wallets['treasury']).toMatchObject({ threshold: 2, nodes: { north: { cluster: 'eu' } } });
  });

  it('log in by every method', () => {
    const lines = readFileSync(join(FILES, 'logins.yaml'), 'utf8').trim().split('\n');
    expect(lines).toHaveLength(8);
    for (const line of lines) {
      const { auth } = parse(line) as { readonly auth: object };
      expect(safeParse(authSchema, auth).success, line).toBe(true);
    }
  });

  it('set up databases', async () => {
    expect(await loadDatabaseSetup(join(FILES, 'database.yaml'))).toBeDefined();
  });

  it.each(scripts)('%s is a script', async (name) => {
    const { script } = await loadCeremonyScript(readFileSync(join(FILES, 'scripts', name), 'utf8'), name);
    expect(`${script.ceremony}.yaml`).toBe(name);
  });

  it.each(['drill', 'init', 'migrate-seal', 'rotate-recovery-key', 'rotate-root-key'])(
    'the roster of a record of %s is one',
    async (kind) => {
      const { shares } = await loadRoster(join(RELEASED, 'ceremonies', kind, 'roster.yaml'));
      expect(shares.length).toBeGreaterThan(1);
    },
  );
});
