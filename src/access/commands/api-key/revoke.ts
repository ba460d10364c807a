import { clusterOptions, loginOption } from '../../../cli/cluster-options.ts';
import { defineCommand } from '../../../cli/command.ts';
import { logInToCluster } from '../../../cli/log-in.ts';
import { formatDuration } from '../../../core/duration.ts';
import { QuorateError } from '../../../core/errors.ts';
import { listReplacedApiKeysToRevoke } from '../../secret-ids.ts';
import { openApiKeyClientForRole } from '../../open-api-key-client.ts';
import { authMountOption, parseAuthRole } from './options.ts';

/** `quorate access key revoke ROLE KEY...`: revokes keys and verifies the revocation. */
export const command = defineCommand({
  arguments: [
    { name: 'ROLE', description: 'the auth role that the API keys belong to' },
    {
      name: 'KEY',
      optional: true,
      variadic: true,
      description: "an API key's accessor, as shown by quorate access key list",
    },
  ],
  options: {
    replaced: { description: 'revoke all old keys whose overlap period after rotation is over' },
    ...authMountOption,
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate access key revoke ci 1f0c7c1e-4a36-5ac8-8c5e-6f2d1b0c9a77',
      text: 'revokes one API key; exit 5 if it still exists afterwards',
    },
    {
      command: 'quorate access key revoke ci --replaced',
      text: 'for a nightly job: revokes old API keys that have been rotated',
    },
  ],
  async run(context, values, [role = '', ...accessors]) {
    parseAuthRole(role, values.mount);
    if ((values.replaced === true) === accessors.length > 0) {
      throw new QuorateError('usage', 'specify either key accessors or --replaced');
    }
    if (!accessors.every((one) => /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$|^(?:[0-9a-f]{2}){8,20}$/.test(one))) {
      throw new QuorateError('usage', 'KEY must be a key accessor, as shown by quorate access key list', {
        hint: 'Pass the accessor, never the key itself.',
      });
    }
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const client = await openApiKeyClientForRole(session, role, values.mount);
    const { tokenTtlSeconds } = client.role;
    const targets =
      values.replaced === true
        ? listReplacedApiKeysToRevoke(await client.list()).map(({ accessor }) => accessor)
        : accessors;
    const revoked: string[] = [];
    // Try every key even if one fails, and report the first failure at the end.
    const failures: unknown[] = [];
    for (const accessor of targets) {
      try {
        if (await client.end(accessor)) revoked.push(accessor);
      } catch (error) {
        failures.push(error);
      }
    }
    context.output.result({ role, revoked, loginsEndWithin: tokenTtlSeconds }, () => {
      if (revoked.length === 0) return ['No key was revoked.'];
      const { paint } = context.output;
      return [
        ...revoked.map((one) => `${paint.good('revoked')}  ${one}`),
        tokenTtlSeconds > 0
          ? `Tokens obtained with a revoked key expire within ${formatDuration(tokenTtlSeconds)}.`
          : "Tokens obtained with a revoked key stay valid for the server's default TTL.",
      ];
    });
    if (failures.length > 0) throw failures[0];
    // A mistyped accessor must not look like success to an operator who is revoking a leaked key.
    if (revoked.length < accessors.length) {
      throw new QuorateError(
        'lease-unknown',
        `${accessors.length - revoked.length} of the given keys not found in role ${role}`,
        {
          hint: 'The keys may be expired or revoked, or belong to another role. Check with quorate access key list.',
        },
      );
    }
    return undefined;
  },
});
