import { resolve } from 'node:path';
import { defineCommand } from '../../../cli/command.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import { QuorateError } from '../../../core/errors.ts';
import { readSecretFile, readSecretFromFd } from '../../../core/files/files.ts';
import { formatCount } from '../../../core/text-layout.ts';
import { nodeCommandOptions } from '../../cli/load-mpc-node-config-and-keys.ts';
import { stageImportedKey } from '../../keyring/change.ts';
import { MAX_IMPORTED_KEY_BYTES } from '../../keyring/keys.ts';
import { completeKeyringChange, keyringArgument, openKeyring } from './open-keyring.ts';

const LINE_FEED = 0x0a;

/** `quorate keyring import KEYRING`: stores a key or password that the node's program already uses, byte for byte. */
export const command = defineCommand({
  arguments: [keyringArgument],
  options: {
    ...nodeCommandOptions,
    'key-file': {
      value: 'FILE',
      description: `file with the key or password, at most ${MAX_IMPORTED_KEY_BYTES} bytes; every byte is stored`,
    },
    'key-fd': { value: 'N', description: 'read the key from this open file descriptor; 0 is standard input' },
  },
  examples: [
    {
      command: 'quorate keyring import customers --node north --key-file db-password',
      text: 'store and back up the password that the program uses today',
    },
  ],
  async run(context, values, [name = '']) {
    const { 'key-file': file, 'key-fd': descriptor } = values;
    if ((file === undefined) === (descriptor === undefined)) {
      throw new QuorateError('usage', 'specify either --key-file or --key-fd to provide the key', {
        hint: 'Do not pass a key as an argument, where other users could see it.',
      });
    }
    const readOptions = { limit: MAX_IMPORTED_KEY_BYTES, form: 'bytes' } as const;
    const secret = await (file === undefined
      ? readSecretFromFd(parseIntegerOption(descriptor, '--key-fd', 0), readOptions)
      : readSecretFile(resolve(context.cwd, file), readOptions));
    const key = secret.expose((bytes) => Uint8Array.from(bytes));
    secret.wipe();
    try {
      if (key.length === 0)
        throw new QuorateError('share-invalid', 'the key is empty', {
          hint: 'Check the file or the program that provides it.',
        });
      const keyring = await openKeyring(context, name, values);
      const version = await stageImportedKey(keyring.wallet, keyring.node, key);
      const size = `${formatCount(key.length, 'byte', 'bytes')}${key.at(-1) === LINE_FEED ? ', including a final newline' : ''}`;
      const summary = `Version ${version} (${size}) is stored and backed up. Start the program with quorate node boot ${name} --key-version ${version}. When that works, delete the other copies of the key.`;
      await completeKeyringChange(context, keyring, { summary, fields: { version } });
    } finally {
      key.fill(0);
    }
    return undefined;
  },
});
