import { describe, expect, it } from 'vitest';
import { assertNoSecretsInRecordedSettings } from '../../../src/ceremony/preflight/no-secrets-in-record.ts';
import type { BaseCeremonyScript } from '../../../src/ceremony-protocol/scripts/common-fields.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import type { CeremonyCluster } from '../../../src/ceremony-protocol/cluster/cluster-access.ts';

const TOKEN = `s.${'aB3'.repeat(8)}`;
const HOST = 'vault-b.production-eu-west-1.example.com';

/** The code and text of what a ceremony with these names is refused with. */
function refusal(given: { name?: string; address?: string; records?: string; snapshots?: string }): string | undefined {
  const { name = HOST, address = `https://${HOST}:8200`, records = '/srv/records', snapshots } = given;
  const cluster: CeremonyCluster = { name: 'test', peers: [connectPeer({ name, address })] };
  const script = {
    snapshot: snapshots === undefined ? undefined : { folder: snapshots },
  } as unknown as BaseCeremonyScript;
  try {
    assertNoSecretsInRecordedSettings(
      script,
      { cluster, scriptFolder: '/srv/VaultCeremonies/ProductionEurope2027' },
      `${records}/x`,
    );
    return undefined;
  } catch (error) {
    if (error instanceof QuorateError) return `${error.code}: ${error.message}`;
    throw error;
  }
}

describe('before anything is changed', () => {
  it.each([
    {},
    { address: 'https://b.production-eu-west-1.example.com:8200' },
    { records: '/srv/VaultCeremonies/ProductionEurope2027/Records' },
    { snapshots: 'Snapshots' },
    { records: `/srv/${TOKEN}`, snapshots: '/srv/VaultCeremonies/ProductionEurope2027/Snapshots' },
  ])('ordinary names are taken: %j', (given) => {
    expect(refusal(given)).toBeUndefined();
  });

  it.each([
    { name: TOKEN },
    { address: `https://vault.example/${TOKEN}` },
    { records: `/srv/${TOKEN}` },
    { snapshots: `../${TOKEN}` },
    { snapshots: `/srv/${'0123456789abcdef'.repeat(4)}` },
    { snapshots: `/${'a'.repeat(4100)}` },
  ])('what no record takes is refused, and not repeated: %j', (given) => {
    expect(refusal(given)).toMatch(/^usage: /);
    expect(refusal(given)).not.toContain(TOKEN);
  });
});
