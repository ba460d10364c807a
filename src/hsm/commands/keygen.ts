import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { parseKeyId } from '../seal-keys.ts';
import { generateAndTestSealKey } from '../keygen.ts';
import { defineCommand } from '../../cli/command.ts';
import { hsmTokenOptions, withHsmSession } from '../cli/open-session.ts';
import { hsmLoginOptions } from '../cli/pin-options.ts';
import { hsmKeyToJson } from './format-output.ts';
import { quoteShellWord } from '../../core/shell-quote.ts';

const DEFAULT_BITS = { aes: '256', rsa: '3072' } as const;
const BITS = { aes: ['128', '192', '256'], rsa: ['2048', '3072', '4096'] } as const;

/** `quorate hsm keygen`: generates a non-extractable seal key on an HSM token. */
export const command = defineCommand({
  options: {
    ...hsmTokenOptions,
    ...hsmLoginOptions,
    label: { value: 'LABEL', description: 'label for the HSM key, as used in the seal stanza' },
    id: { value: 'HEX', description: 'id for the key, CKA_ID (default: random)' },
    type: { value: 'TYPE', choices: ['aes', 'rsa'], description: 'AES for AES-GCM (default), or RSA for OAEP' },
    bits: { value: 'N', description: '128, 192 or 256 (AES, default 256); 2048, 3072 or 4096 (RSA, default 3072)' },
  },
  examples: [
    { command: 'quorate hsm keygen --token prod-seal --label seal-2027', text: 'generate an AES-256 key for AES-GCM' },
    {
      command:
        'quorate hsm keygen --token prod-seal --label seal-2027 \\\n      --type rsa --bits 4096 --pin-file user.pin',
      text: 'generate an RSA key, for HSMs without AES-GCM',
    },
  ],
  async run(context, values) {
    const { label } = values;
    if (label === undefined) throw new QuorateError('usage', '--label LABEL is required: the label for the new key');
    const type = values.type === 'rsa' ? 'rsa' : 'aes';
    const bits = values.bits ?? DEFAULT_BITS[type];
    if (!(BITS[type] as readonly string[]).includes(bits)) {
      throw new QuorateError('usage', `--bits must be one of ${BITS[type].join(', ')} for ${type.toUpperCase()}`);
    }
    const id = values.id === undefined ? undefined : parseKeyId(values.id);
    await withHsmSession(context, values, { write: true }, async (session, library, token) => {
      const { key, oaepHash } = await context.output.progress('generating the key', () =>
        generateAndTestSealKey(library, session, token, {
          type,
          bits: Number(bits),
          label,
          ...omitUndefined({ id }),
        }),
      );
      const { paint } = context.output;
      const hash = oaepHash === undefined || oaepHash === 'sha256' ? '' : ` --oaep-hash ${oaepHash}`;
      context.output.result({ token: token.label, key: hsmKeyToJson(key), ...omitUndefined({ oaepHash }) }, () => [
        `${paint.good('ok')}    key "${key.label}"   id ${key.id}   ${key.type}   on token "${token.label}"`,
        '      It encrypts and decrypts, and cannot be extracted from the token.',
        ...(hash === '' ? [] : [`      ${paint.warn('note')}  this token only supports RSA-OAEP with SHA-1`]),
        ...key.faults.map(({ text }) => `      ${paint.warn('note')}  ${text}`),
        `Next: quorate hsm test --token ${quoteShellWord(token.label)} --key ${quoteShellWord(key.label)}${hash}`,
      ]);
    });
    return undefined;
  },
});
