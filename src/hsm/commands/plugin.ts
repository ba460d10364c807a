import { omitUndefined } from '../../core/omit-undefined.ts';
import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { installPlugin, renderPluginStanza } from '../kms/install.ts';
import { defineCommand } from '../../cli/command.ts';

/** `quorate hsm plugin install`: installs quorate-kms in a server's plugin folder, and prints its stanza. */
export const command = defineCommand({
  arguments: [{ name: 'ACTION', description: 'install' }],
  options: {
    dir: { value: 'DIR', description: "the server's plugin_directory: a folder that only root can write" },
    node: { value: 'FILE', description: 'Node.js binary for the plugin (default: the one that runs quorate)' },
    name: { value: 'NAME', description: 'file name of the plugin (default: quorate-kms)' },
    replace: { description: 'overwrite an installed plugin of another version, which a running server may still need' },
  },
  examples: [
    {
      command: 'quorate hsm plugin install --dir /etc/openbao/plugins',
      text: 'install the plugin and print its stanza',
    },
    {
      command:
        'quorate hsm plugin install --dir /etc/openbao/plugins \\\n      --name quorate-kms-2 --node /usr/bin/node',
      text: 'install a second copy of the plugin that uses another Node.js',
    },
  ],
  async run(context, values, [action]) {
    if (action !== 'install') {
      throw new QuorateError('usage', 'unknown action: use quorate hsm plugin install');
    }
    if (values.dir === undefined) {
      throw new QuorateError('usage', '--dir DIR is required', {
        hint: "Pass the plugin_directory from the server's configuration.",
      });
    }
    const installed = await installPlugin({
      folder: resolve(context.cwd, values.dir),
      node: resolve(context.cwd, values.node ?? process.execPath),
      replace: values.replace ?? false,
      ...omitUndefined({ name: values.name }),
    });
    const stanza = renderPluginStanza(installed);
    const { output } = context;
    output.say(
      `${output.paint.good('ok')}    ${installed.path} ${installed.unchanged ? 'was already installed' : 'installed'}`,
    );
    output.say(`      The plugin runs with the Node.js at ${installed.node}.`);
    if (installed.closed !== undefined) {
      output.warn(
        `the path to Node.js includes ${installed.closed}, which is not accessible to all users. If the server's user cannot access it, choose another Node.js with --node.`,
      );
    }
    // A server with two stanzas for the plugin does not start.
    output.say("      Add this plugin stanza to the server's configuration, replacing any older one.");
    if (values.name === undefined)
      output.say('      quorate hsm config also generates it, together with the seal stanza.');
    output.result({ ...installed, stanza: stanza.join('\n') }, () => stanza);
    return undefined;
  },
});
