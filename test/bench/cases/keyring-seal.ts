import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { createKeyring } from '../../../src/wallet/library/keyring.ts';
import type { Benchmark, Side } from '../case.ts';

/** A FROST scalar, and a DKLs23 share with its oblivious transfer state. */
const SHARES = [
  { label: '32B', bytes: 32, calls: 20_000 },
  { label: '128KiB', bytes: 128 * 1024, calls: 3000 },
];
const KEY_ID = 'customer-0000001';

/** Prepares the two calls for one share. */
type Calls = (share: Uint8Array) => Readonly<Record<'seal' | 'open', () => unknown>>;

function measure(prepare: Calls): Side {
  return () => {
    const sample: Record<string, number> = {};
    for (const { label, bytes, calls } of SHARES) {
      for (const [name, call] of Object.entries(prepare(randomBytes(bytes)))) {
        const start = performance.now();
        for (let count = 0; count < calls; count += 1) call();
        sample[`${name}-${label}`] = ((performance.now() - start) * 1000) / calls;
      }
    }
    return Promise.resolve(sample);
  };
}

/** The keyring's `seal` and `open`, against AES-256-GCM with a random nonce, and without associated data or framing. */
export const benchmark: Benchmark = {
  name: 'keyring-seal',
  measures: SHARES.flatMap(({ label }) =>
    ['seal', 'open'].map((name) => ({ measure: `${name}-${label}`, unit: 'µs', goal: 2 })),
  ),
  runs: 15,
  prepare() {
    const key = randomBytes(32);
    const keys = [{ version: 1, imported: false, key }];
    const keyring = createKeyring({ name: 'customers', node: 'north', epoch: 1, challenge: '', current: 1, keys });
    const ours: Calls = (share) => {
      const sealed = keyring.seal(KEY_ID, share);
      return { seal: () => keyring.seal(KEY_ID, share), open: () => keyring.open(KEY_ID, sealed) };
    };
    const bare: Calls = (share) => {
      const seal = (): Record<'nonce' | 'ciphertext' | 'tag', Buffer> => {
        const nonce = randomBytes(12);
        const cipher = createCipheriv('aes-256-gcm', key, nonce);
        const ciphertext = cipher.update(share);
        cipher.final();
        return { nonce, ciphertext, tag: cipher.getAuthTag() };
      };
      const { nonce, ciphertext, tag } = seal();
      const open = (): Buffer => {
        const decipher = createDecipheriv('aes-256-gcm', key, nonce).setAuthTag(tag);
        const plaintext = decipher.update(ciphertext);
        decipher.final();
        return plaintext;
      };
      return { seal, open };
    };
    return Promise.resolve({ ours: measure(ours), reference: measure(bare) });
  },
};
