import { resolve } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { shareInputOptions } from '../../custodian/cli/share-sources.ts';
import { hsmTokenOptions } from '../../hsm/cli/open-session.ts';
import { nodeOptions, resolveMpcNodeHomeFolder, resolveNodeName } from '../../wallet/cli/load-wallet.ts';
import { acceptFailedCheckOptions, remoteFolderOption } from '../cli/common-options.ts';
import { ceremonyOptions, runCeremonyCommand } from './ceremony-command.ts';
import { selectNodeWallets } from './ceremony/open-replacement-machine.ts';

// A descriptor can be read only once, and enrolling a new token needs the PIN twice.
const { 'timeout': _timeout, 'pin-fd': _fd, ...machineOptions } = { ...nodeOptions, ...hsmTokenOptions };

/** `quorate node recover`: the `recover-node` ceremony without a script. */
export const command = defineCommand({
  options: {
    ...machineOptions,
    'wallet': {
      value: 'NAME',
      repeat: true,
      description: 'recover only this wallet or keyring (default: all that have the node); can be repeated',
    },
    'backups': {
      value: 'DIR',
      repeat: true,
      description: "a backup, or a folder with backups, in addition to the node's copies; can be repeated",
    },
    'samples': {
      value: 'KEYRING=FILE',
      repeat: true,
      description: "sealed records that the keyring's backup must open before it is restored",
    },
    'yes': { description: "change quorate.yaml and destroy the node's SecretIDs without asking" },
    'share-file': {
      ...shareInputOptions['share-file'],
      description:
        "a custodian's file in the pieces folder of one backup; their pieces of the other backups are decrypted too; repeat for each custodian",
    },
    'share-fd': shareInputOptions['share-fd'],
    ...remoteFolderOption,
    'as': ceremonyOptions.as,
    'records': ceremonyOptions.records,
    ...acceptFailedCheckOptions,
  },
  examples: [
    {
      command: 'quorate node recover --node north --as "Erin Example"',
      text: "on the new machine: replace north's key and SecretIDs, and restore all its shares",
    },
    {
      command: 'quorate node recover --node north --backups /mnt/usb --remote handover',
      text: 'also search /mnt/usb for backups; remote custodians use the folder handover',
    },
  ],
  async run(context, values) {
    const node = resolveNodeName(context, values.node);
    const wallets = selectNodeWallets(await context.config(), node, values.wallet);
    const { module, token, serial, slot } = values;
    const hsm = omitUndefined({
      module: module?.includes('/') === true ? resolve(context.cwd, module) : module,
      token,
      serial,
      slot,
    });
    const script = {
      title: `Recovery of the node ${node}`,
      node,
      wallets: wallets.map(({ name }) => name),
      home: resolveMpcNodeHomeFolder(context, values.home),
      hsm: Object.keys(hsm).length === 0 ? undefined : hsm,
      backups: values.backups?.map((folder) => resolve(context.cwd, folder)),
      samples: values.samples && Object.fromEntries(values.samples.map((one) => parseSamples(context.cwd, one))),
      confirm: values.yes === true ? false : undefined,
      // A namespace from the environment is that of the MPC node's KV store, not a sealable namespace.
      namespace: undefined,
    };
    const { cluster } = wallets[0].nodeConfig;
    return runCeremonyCommand(context, 'recover-node', { ...values, cluster }, { flags: () => script });
  },
});

function parseSamples(cwd: string, option: string): [keyring: string, file: string] {
  const [, keyring, file] = /^([a-z0-9-]{1,63})=(.+)$/.exec(option) ?? [];
  if (keyring !== undefined && file !== undefined) return [keyring, resolve(cwd, file)];
  throw new QuorateError('usage', '--samples takes KEYRING=FILE, such as customers=samples.jsonl');
}
