import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import {
  getVaultEnvVariableName,
  rememberServerProduct,
  detectProductFromToken,
  resetVaultOrBaoDetection,
  getVaultCliName,
} from '../../../src/vault/cluster/detect-vault-or-bao-cli.ts';
import { readTracked, trackedFiles } from '../../structure/source-tree.ts';

afterEach(() => {
  resetVaultOrBaoDetection({});
});

it('prefers the server that answered, then the token, then the installed client, then the variables', () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-path-'));
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
  });
  resetVaultOrBaoDetection({ PATH: folder });
  expect(getVaultCliName()).toBe('bao');
  resetVaultOrBaoDetection({ PATH: folder, VAULT_ADDR: 'https://vault.example' });
  expect([getVaultCliName(), getVaultEnvVariableName('CACERT')]).toEqual(['vault', 'VAULT_CACERT']);
  writeFileSync(join(folder, 'bao'), '');
  expect(getVaultCliName()).toBe('bao');
  detectProductFromToken('hvs.token');
  expect(getVaultCliName()).toBe('vault');
  rememberServerProduct('openbao');
  expect(getVaultCliName()).toBe('bao');
});

it('is used by every hint that names a command of the client', () => {
  const hint =
    /\b(?:hint|fix|mend):\s*['"`][^\n]*\bbao (?:kv|read|write|list|delete|login|token|auth|lease|policy|secrets|operator)\b/;
  expect(trackedFiles().filter((path) => /^src\/.*\.ts$/.test(path) && hint.test(readTracked(path)))).toEqual([]);
});
