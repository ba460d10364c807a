import type { OptionValues } from '../../cli/command.ts';
import { parseIntegerOption } from '../../cli/integer-option.ts';
import { QuorateError } from '../../core/errors.ts';
import type { FixedKey } from '../keyring/keys.ts';
import type { Wallet } from '../shares/share-version-state.ts';

export const fixedKeyOptions = {
  'key-version': {
    value: 'N',
    description: 'for a keyring: hand over only this key instead of JSON, to a program that takes one fixed key',
  },
  'key-encoding': { value: 'NAME', description: 'with --key-version: raw (default), hex or base64' },
} as const;

/** @throws QuorateError `usage`. */
export function parseFixedKey(wallet: Wallet, values: OptionValues<typeof fixedKeyOptions>): FixedKey | undefined {
  const { 'key-version': version, 'key-encoding': encodingName } = values;
  const encoding = (['raw', 'hex', 'base64'] as const).find((one) => one === (encodingName ?? 'raw'));
  if (encoding === undefined || (version === undefined && encodingName !== undefined))
    throw new QuorateError('usage', '--key-encoding requires --key-version, and takes raw, hex or base64');
  if (version === undefined) return undefined;
  if (wallet.kind !== 'keyring')
    throw new QuorateError('usage', '--key-version hands over nothing but the key: name a keyring as WALLET');
  return { version: parseIntegerOption(version, '--key-version'), encoding };
}
