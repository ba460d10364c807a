import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import { defineCommand } from '../../cli/command.ts';
import { runCeremonyCommand, shareCeremonyOptions } from './ceremony-command.ts';
import { warnAboutOptionsWithScript } from './script-options.ts';

/**
 * `quorate root-token`: generates a root token from a quorum of shares, runs one plan, and always revokes the token.
 */
export const command = defineCommand({
  arguments: [{ name: 'SCRIPT', optional: true, description: 'a reviewed root-token script; otherwise use --plan' }],
  options: {
    ...shareCeremonyOptions,
    'plan': {
      value: 'FILE',
      description: 'a YAML list of actions to run with the root token, like `plan` in a ceremony script',
    },
    'unlisted-share': {
      description: 'ask for a typed confirmation to accept a share that is not in the custodian roster',
    },
  },
  examples: [
    {
      command: 'quorate root-token ceremonies/root-token.yaml',
      text: 'from a reviewed ceremony script (quorate ceremony new root-token writes one)',
    },
    {
      command: 'quorate ceremony check root-token.yaml --live',
      text: 'run first: previews the changes to be made with the root token',
    },
    {
      command: 'quorate root-token --plan plan.yaml --share-file alice.pgp',
      text: "runs the actions in plan.yaml; gpg decrypts Alice's share, then the other custodians are prompted",
    },
  ],
  async run(context, values, [file]) {
    const planFile = values.plan;
    if ((file === undefined) === (planFile === undefined)) {
      throw new QuorateError('usage', 'root-token needs either a ceremony script or --plan', {
        hint: 'Recommended: run `quorate ceremony new root-token` to create a ceremony script, then edit and review it.',
      });
    }
    warnAboutOptionsWithScript(context, file, values, ['unlisted-share']);
    const actions = planFile === undefined ? [] : await readPlan(resolve(context.cwd, planFile));
    return runCeremonyCommand(context, 'root-token', values, {
      file,
      flags: (cluster) => ({
        'title': `Root token on ${cluster}`,
        'plan': actions,
        'unlisted-share': values['unlisted-share'] ?? false,
      }),
    });
  },
});

async function readPlan(path: string): Promise<unknown> {
  const [{ parseYamlDocument }, { rootTokenPlanSchema }] = await Promise.all([
    import('../../core/documents/yaml.ts'),
    import('../../ceremony-protocol/scripts/root-token-plan-schema.ts'),
  ]);
  return parseYamlDocument(await readTextFile(path), rootTokenPlanSchema, { file: path });
}
