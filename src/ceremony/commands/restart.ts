import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { runCeremonyCommand, clusterWideCeremonyOptions } from './ceremony-command.ts';

/** `quorate restart`: a rolling restart or upgrade. */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed restart script' }],
  options: {
    'restart-command': {
      value: 'COMMAND',
      description: 'a shell command that restarts $QUORATE_PEER at $QUORATE_PEER_HOST (default: ask an operator)',
    },
    'to-version': {
      value: 'VERSION',
      description: 'for an upgrade: the version that every peer must report afterwards',
    },
    'only': { value: 'PEER', repeat: true, description: 'restart only this peer (default: all)' },
    'timeout': { value: 'SECONDS', description: 'how long to wait for each peer to restart (default: 300)' },
    ...clusterWideCeremonyOptions,
  },
  examples: [
    { command: 'quorate restart', text: 'asks an operator to restart each server in turn' },
    {
      command: `quorate restart --restart-command 'kubectl delete pod "$QUORATE_PEER"'`,
      text: 'restarts pods, standbys first',
    },
    {
      command: 'quorate restart --to-version 2.0.1',
      text: 'restarts the peers for an upgrade; saves a snapshot first',
    },
    { command: 'quorate restart ceremonies/restart.yaml', text: 'from a reviewed script' },
  ],
  run(context, values, [file]) {
    const flags = {
      'restart-command': values['restart-command'],
      'to-version': values['to-version']?.replace(/^v/, ''),
      'peers': values.only,
      'timeout-seconds': values.timeout === undefined ? undefined : Number(values.timeout),
    };
    if (values.timeout !== undefined && !/^\d+$/.test(values.timeout)) {
      throw new QuorateError('usage', '--timeout takes a number of seconds');
    }
    if (file !== undefined && Object.values(flags).some((value) => value !== undefined)) {
      throw new QuorateError(
        'usage',
        'restart takes its settings from a ceremony script or from options, not from both',
        {
          hint: 'Put the setting in the ceremony script, so that it is reviewed.',
        },
      );
    }
    return runCeremonyCommand(context, 'restart', values, {
      file,
      flags: (cluster) => ({ title: `Rolling restart of ${cluster}`, ...flags }),
    });
  },
});
