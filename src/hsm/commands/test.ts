import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { findHsmKey, parseKeyId } from '../seal-keys.ts';
import { type LatencyStats, testSealKey } from '../key-self-test.ts';
import { defineCommand } from '../../cli/command.ts';
import { hsmTokenOptions, withHsmSession } from '../cli/open-session.ts';
import { hsmLoginOptions } from '../cli/pin-options.ts';
import { OAEP_HASHES } from '../pkcs11/mechanisms.ts';

const DEFAULT_ROUNDS = 10;

/**
 * `quorate hsm test`: tests and times the operations that a seal needs from a key. Changes nothing on the HSM token.
 */
export const command = defineCommand({
  options: {
    ...hsmTokenOptions,
    ...hsmLoginOptions,
    'key': { value: 'LABEL', description: 'label of the HSM key; not needed if there is only one' },
    'key-id': { value: 'HEX', description: 'id of the key (CKA_ID)' },
    'rounds': { value: 'N', description: `number of encrypt/decrypt rounds (default: ${DEFAULT_ROUNDS})` },
    'oaep-hash': { value: 'HASH', choices: OAEP_HASHES, description: 'hash algorithm for RSA-OAEP (default: sha256)' },
  },
  examples: [
    {
      command: 'quorate hsm test --token prod-seal --key seal-2027',
      text: 'encrypt and decrypt, and check that tampered ciphertexts are rejected',
    },
    {
      command:
        'quorate hsm test --token prod-seal --key seal-2027 --rounds 1000 \\\n      --pin-file user.pin --format json',
      text: 'measure latency',
    },
  ],
  async run(context, values) {
    const rounds = values.rounds ?? DEFAULT_ROUNDS.toString();
    if (!/^[1-9]\d{0,5}$/.test(rounds))
      throw new QuorateError('usage', '--rounds must be a whole number from 1 to 999999');
    const oaepHash = OAEP_HASHES.find((hash) => hash === values['oaep-hash']) ?? 'sha256';
    const id = values['key-id'] === undefined ? undefined : parseKeyId(values['key-id']);
    await withHsmSession(context, values, {}, async (session, library, token) => {
      const key = await findHsmKey(session, {
        ...omitUndefined({ label: values.key, id }),
      });
      const result = await context.output.progress(`testing key "${key.label}"`, () =>
        testSealKey(library, session, key, { rounds: Number(rounds), oaepHash }),
      );
      const { paint } = context.output;
      context.output.result(
        { token: token.label, key: { label: key.label, id: key.id, type: key.type }, ...result },
        () => [
          `${paint.good('ok')}    ${result.mechanism} with key "${key.label}" (${key.type}) on token "${token.label}"`,
          `      ${result.rounds} round trips   ${formatLatency('encrypt', result.encrypt)}   ${formatLatency('decrypt', result.decrypt)}`,
          `      tampering detected in: ${result.refused.join(', ')}`,
          ...key.faults.map(({ text }) => `      ${paint.warn('note')}  ${text}`),
        ],
      );
    });
    return undefined;
  },
});

function formatLatency(operation: string, { median, slowest }: LatencyStats): string {
  return `${operation} ${median.toFixed(2)} ms (slowest ${slowest.toFixed(2)})`;
}
