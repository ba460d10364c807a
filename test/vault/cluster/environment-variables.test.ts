import { describe, expect, it } from 'vitest';
import {
  readAddressVariable,
  readPeerSettingsFromEnv,
  buildVaultClientEnv,
} from '../../../src/vault/cluster/environment-variables.ts';
import { codeOf } from '../../support/errors.ts';

const ADDR = 'https://a.test:8200';

describe('readAddressVariable', () => {
  it('names the variable that counts: an agent before the server, BAO before VAULT', () => {
    const all = { VAULT_ADDR: 'a', BAO_ADDR: 'b', VAULT_AGENT_ADDR: 'c' };
    expect(readAddressVariable(all)).toEqual({ address: 'c', variable: 'VAULT_AGENT_ADDR' });
    expect(readAddressVariable({ ...all, VAULT_AGENT_ADDR: '' })).toEqual({ address: 'b', variable: 'BAO_ADDR' });
    expect(readAddressVariable({ VAULT_ADDR: '', BAO_CACERT: '/ca.pem' })).toBeUndefined();
  });
});

describe('readPeerSettingsFromEnv', () => {
  it('reads every variable, BAO before VAULT', () => {
    expect(
      readPeerSettingsFromEnv('a.test:8200', {
        VAULT_CACERT: '/ca.pem',
        BAO_CAPATH: '/ca',
        VAULT_CLIENT_CERT: '/c.pem',
        BAO_CLIENT_KEY: '/k.pem',
        VAULT_TLS_SERVER_NAME: 'peer.test',
        BAO_NAMESPACE: 'team',
        VAULT_NAMESPACE: 'other',
        BAO_CLIENT_TIMEOUT: '1m30s',
      }),
    ).toEqual({
      name: 'a.test:8200',
      address: 'a.test:8200',
      ca: '/ca.pem',
      clientCertificate: '/c.pem',
      clientKey: '/k.pem',
      serverName: 'peer.test',
      namespace: 'team',
      timeout: 90_000,
    });
  });

  it('takes an authority from a file, then from a variable, then from a folder', () => {
    const pem = '-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n';
    const env = { VAULT_CACERT: '/ca.pem', BAO_CACERT_BYTES: pem, BAO_CAPATH: '/ca' };
    expect(readPeerSettingsFromEnv(ADDR, env)).toMatchObject({ ca: '/ca.pem' });
    for (const given of [pem, pem.replaceAll('\n', '\\n'), Buffer.from(pem).toString('base64')]) {
      const settings = readPeerSettingsFromEnv(ADDR, { BAO_CAPATH: '/ca', VAULT_CACERT_BYTES: given });
      expect(settings).toMatchObject({ authorities: pem });
      expect(settings).not.toHaveProperty('ca');
    }
    expect(() => readPeerSettingsFromEnv(ADDR, { VAULT_CACERT_BYTES: '/ca.pem' })).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('VAULT_CACERT_BYTES') as string,
      }) as Error,
    );
  });

  it('names the variable that holds a key in place of its path', () => {
    const key = '-----BEGIN PRIVATE KEY-----\nMIG2\n-----END PRIVATE KEY-----';
    expect(() => readPeerSettingsFromEnv(ADDR, { VAULT_CLIENT_KEY: key })).toThrow(
      expect.objectContaining({
        code: 'file-missing',
        message: expect.stringContaining('VAULT_CLIENT_KEY contains a private key (not shown)') as string,
      }) as Error,
    );
  });

  it('lets an empty BAO variable win over a VAULT one', () => {
    expect(readPeerSettingsFromEnv(ADDR, { BAO_NAMESPACE: '', VAULT_NAMESPACE: 'team' })).not.toHaveProperty(
      'namespace',
    );
  });

  it.each(['1', 't', 'T', 'true', 'TRUE', 'True'])('refuses SKIP_VERIFY=%s', async (value) => {
    expect(await codeOf(() => readPeerSettingsFromEnv(ADDR, { VAULT_SKIP_VERIFY: value }))).toBe('environment-hostile');
    expect(await codeOf(() => readPeerSettingsFromEnv(ADDR, { BAO_SKIP_VERIFY: value }))).toBe('environment-hostile');
  });

  it.each(['0', 'f', 'false', 'FALSE', ''])('takes SKIP_VERIFY=%s for no', (value) => {
    expect(readPeerSettingsFromEnv(ADDR, { VAULT_SKIP_VERIFY: value })).toBeDefined();
  });

  it('refuses a SKIP_VERIFY and a CLIENT_TIMEOUT that say nothing', async () => {
    expect(await codeOf(() => readPeerSettingsFromEnv(ADDR, { VAULT_SKIP_VERIFY: 'maybe' }))).toBe('usage');
    for (const value of ['soon', '10x', '-5', '5s later', '9999999h']) {
      expect(await codeOf(() => readPeerSettingsFromEnv(ADDR, { BAO_CLIENT_TIMEOUT: value }))).toBe('usage');
    }
  });

  it.each([
    ['30', 30_000],
    ['1500ms', 1500],
    ['1.5s', 1500],
    ['2h', 7_200_000],
    ['1d', 86_400_000],
    ['0', undefined],
  ])('reads CLIENT_TIMEOUT=%s', (text, timeout) => {
    expect(readPeerSettingsFromEnv(ADDR, { VAULT_CLIENT_TIMEOUT: text }).timeout).toBe(timeout);
  });
});

describe('buildVaultClientEnv', () => {
  it('gives other programs what leads to the same server, for both command lines', () => {
    const settings = readPeerSettingsFromEnv('a.test:8200', {
      ...{ BAO_CACERT: '/ca.pem', BAO_TLS_SERVER_NAME: 'b.test', BAO_NAMESPACE: 'team' },
      ...{ BAO_CLIENT_CERT: '/c.pem', BAO_CLIENT_KEY: '/c.key' },
    });
    const variables = Object.fromEntries(buildVaultClientEnv(settings, 'https://a.test:8200'));
    expect(variables).toMatchObject({ BAO_ADDR: 'https://a.test:8200', VAULT_ADDR: 'https://a.test:8200' });
    expect(readPeerSettingsFromEnv('a.test:8200', variables)).toEqual(settings);
    const vault = Object.fromEntries(Object.entries(variables).filter(([name]) => name.startsWith('VAULT_')));
    expect(readPeerSettingsFromEnv('a.test:8200', vault)).toEqual(settings);
  });

  it('names a folder of authorities as one', () => {
    const variables = buildVaultClientEnv({ name: 'a', address: ADDR, ca: import.meta.dirname }, ADDR);
    expect(variables.get('BAO_CAPATH')).toBe(import.meta.dirname);
    expect(variables.has('BAO_CACERT')).toBe(false);
  });

  it('refuses a server that only a pin identifies, which other programs do not know', () => {
    expect(() => buildVaultClientEnv({ name: 'a', address: ADDR, pin: 'a'.repeat(64) }, ADDR)).toThrow(
      expect.objectContaining({
        code: 'usage',
        message: expect.stringContaining('certificate pin') as string,
      }) as Error,
    );
  });
});
