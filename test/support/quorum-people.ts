import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CeremonyDependencies } from '../../src/ceremony/engine/ceremony-dependencies.ts';
import type { PgpPublicKeyInfo } from '../../src/core/openpgp/openpgp.ts';
import { Secret } from '../../src/core/secret.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';

/* People with keys for the servers of unit tests, without gpg. */

/** What the servers of unit tests make of a share or a token: an OpenPGP message by its first byte. */
export const encrypted = (share: string): string =>
  Buffer.concat([Buffer.of(0xc1), Buffer.alloc(64), Buffer.from(share)]).toString('base64');
/** What is in such a message. */
export const readMessage = (message: Uint8Array): Secret => new Secret(message.subarray(65));

const keyOf = (fingerprint: string): PgpPublicKeyInfo => ({
  ...{ fingerprint, userIds: [], algorithm: 'none', expires: null },
  binaryBase64: btoa(fingerprint),
});

/** Public keys that are nothing but their fingerprint, which is enough for these servers. */
export const PAPER_KEYS: Omit<CeremonyDependencies, 'now'> = {
  checkPublicKey: (bytes) => Promise.resolve(keyOf(Buffer.from(bytes).toString())),
  discardedKey: () => Promise.resolve(keyOf('D'.repeat(40))),
  encryptToKey: () => Promise.reject(new Error('a paper key cannot encrypt')),
};

/** Custodians with such keys. */
export async function paperCrew(folder: string, ...names: readonly string[]): Promise<readonly PaperCustodian[]> {
  return Promise.all(
    names.map(async (name) => {
      const [pgpFile, fingerprint] = [join(folder, name), createHash('sha1').update(name).digest('hex').toUpperCase()];
      await writeFile(pgpFile, fingerprint);
      return { name, pgpFile, fingerprint, gnupgHome: '' };
    }),
  );
}

export type PaperCustodian = Pick<SimulatedCustodian, 'name' | 'pgpFile' | 'fingerprint' | 'gnupgHome'>;
