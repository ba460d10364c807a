import { clusterOptions, loginOption } from '../../../cli/cluster-options.ts';
import { defineCommand } from '../../../cli/command.ts';
import { logInToCluster } from '../../../cli/log-in.ts';
import { QuorateError } from '../../../core/errors.ts';
import { openApiKeyClientForRole } from '../../open-api-key-client.ts';
import {
  parseApiKeyOwner,
  parseNetworkOptions,
  apiKeyToJson,
  issueApiKeyToFile,
  formatIssuedApiKey,
  apiKeyIssueOptions,
  authMountOption,
  resolveApiKeyOutputFile,
  parseAuthRole,
  parseSecondsOption,
  reportApiKeyReuse,
  awaitApiKeyReplication,
  warnAboutEarlierApiKeys,
  warnIfTtlCapped,
} from './options.ts';

/** `quorate access key issue ROLE`: issues an API key and writes it to a file. */
export const command = defineCommand({
  arguments: [{ name: 'ROLE', description: 'a role created by quorate access setup' }],
  options: {
    holder: { value: 'NAME', description: "the API key's owner, shown on the server and in its audit log" },
    ...apiKeyIssueOptions,
    network: {
      value: 'CIDR',
      repeat: true,
      description: "restrict the API key to this network, within the role's networks; repeatable",
    },
    ...authMountOption,
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate access key issue ci --holder github-build --output ci.key',
      text: 'issues an API key (AppRole secret ID or client certificate) for CI',
    },
    {
      command: 'quorate access key issue ci --holder erin --wrap 1h --output for-erin',
      text: 'issues a response-wrapped secret ID, which can be unwrapped only once',
    },
  ],
  async run(context, values, [role = '']) {
    parseAuthRole(role, values.mount);
    const request = {
      holder: parseApiKeyOwner(values.holder),
      ttl: parseSecondsOption('ttl', values.ttl),
      networks: parseNetworkOptions(values.network),
    };
    const wrap = parseSecondsOption('wrap', values.wrap);
    const once = values['idempotency-key'];
    if (wrap !== undefined && once !== undefined) {
      throw new QuorateError('usage', '--wrap and --idempotency-key cannot be combined', {
        hint: 'With --idempotency-key, a repeated command returns the same API key, but a wrapped key can be unwrapped only once.',
      });
    }
    const outputFile = resolveApiKeyOutputFile(context, values.output);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const client = await openApiKeyClientForRole(session, role, values.mount);
    const { at } = client;
    const { roleId = null, keyTtlSeconds } = client.role;
    const key = await issueApiKeyToFile(
      outputFile,
      () => client.issue(() => Promise.resolve(request), { wrap, once }),
      async ({ accessor }) => once === undefined && (await client.end(accessor)),
    );
    reportApiKeyReuse(context, key);
    if (!key.again) warnIfTtlCapped(context, client, key, request.ttl ?? keyTtlSeconds);
    await awaitApiKeyReplication(context, client, key);
    if (!key.again) await warnAboutEarlierApiKeys(context, client, key);
    const file = values.output ?? '';
    context.output.result({ ...apiKeyToJson(at, key), roleId, file, again: key.again }, () =>
      formatIssuedApiKey(context, key, { file, login: client.login(file, wrap !== undefined) }),
    );
    return undefined;
  },
});
