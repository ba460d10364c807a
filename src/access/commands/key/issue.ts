import { clusterOptions, loginOption } from '../../../cli/cluster-options.ts';
import { defineCommand } from '../../../cli/command.ts';
import { logIn } from '../../../cli/log-in.ts';
import { QuorateError } from '../../../core/errors.ts';
import { openKeys } from '../../open-keys.ts';
import {
  checkHolder,
  checkNetworks,
  described,
  intoFile,
  issuedLines,
  issueOptions,
  mountOption,
  outputFile,
  roleAt,
  secondsOf,
  tellOnce,
  untilItWorks,
  warnIfCut,
} from './options.ts';

/** `quorate access key issue ROLE`: a new API key, into a file. */
export const command = defineCommand({
  arguments: [{ name: 'ROLE', description: 'a role created by quorate access setup' }],
  options: {
    holder: { value: 'NAME', description: "the key's owner, shown on the server and in its audit log" },
    ...issueOptions,
    network: {
      value: 'CIDR',
      repeat: true,
      description: "restrict the key to this network, within the role's networks; repeatable",
    },
    ...mountOption,
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    { command: 'quorate access key issue ci --holder github-build --output ci.key', text: 'a key for a CI system' },
    {
      command: 'quorate access key issue ci --holder erin --wrap 1h --output for-erin',
      text: 'a response-wrapped key to send to someone; it can be unwrapped only once',
    },
  ],
  async run(context, values, [role = '']) {
    roleAt(role, values.mount);
    const request = {
      holder: checkHolder(values.holder),
      ttl: secondsOf('ttl', values.ttl),
      networks: checkNetworks(values.network),
    };
    const wrap = secondsOf('wrap', values.wrap);
    const once = values['idempotency-key'];
    if (wrap !== undefined && once !== undefined) {
      throw new QuorateError('usage', '--wrap and --idempotency-key cannot be combined', {
        hint: 'A wrapped key can be unwrapped only once, so a retry could not return it again.',
      });
    }
    const output = outputFile(context, values.output);
    const { session } = await logIn(context, values, { unchecked: true });
    const keys = await openKeys(session, role, values.mount);
    const { at } = keys;
    const { roleId = null, keyTtl } = keys.role;
    const key = await intoFile(
      output,
      () => keys.issue(() => Promise.resolve(request), { wrap, once }),
      async ({ accessor }) => once === undefined && (await keys.end(accessor)),
    );
    tellOnce(context, key);
    if (!key.again) warnIfCut(context, keys, key, request.ttl ?? keyTtl);
    await untilItWorks(context, keys, key);
    const file = values.output ?? '';
    context.output.result({ ...described(at, key), roleId, file, again: key.again }, () =>
      issuedLines(context, key, { file, login: keys.login(file, wrap !== undefined) }),
    );
    return undefined;
  },
});
