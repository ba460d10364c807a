import { clusterOptions, loginOption } from '../../../cli/cluster-options.ts';
import { defineCommand } from '../../../cli/command.ts';
import { logInToCluster } from '../../../cli/log-in.ts';
import { formatDuration } from '../../../core/duration.ts';
import { QuorateError } from '../../../core/errors.ts';
import { systemClock } from '../../../core/retry.ts';
import type { ApiKeyIssueResult } from '../../idempotent-secret-id.ts';
import type { ApiKey, ApiKeyRequest } from '../../secret-ids.ts';
import { openApiKeyClientForRole } from '../../open-api-key-client.ts';
import {
  parseApiKeyOwner,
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
} from './options.ts';

/** `quorate access key rotate ROLE`: issues a new key; the old one stays valid for an overlap period. */
export const command = defineCommand({
  arguments: [{ name: 'ROLE', description: 'the auth role that the API key belongs to' }],
  options: {
    holder: { value: 'NAME', description: "the API key's owner, as shown by quorate access key list" },
    ...apiKeyIssueOptions,
    overlap: { value: 'TIME', description: 'how long the old key stays valid after rotation (default: 24h)' },
    wait: { description: 'wait until the --overlap period is over, then revoke the old key' },
    ...authMountOption,
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate access key rotate ci --holder github-build --output new.key',
      text: 'issues a new key; a day later, run quorate access key revoke ci --replaced',
    },
    {
      command: 'quorate access key rotate ci --holder web -o new.key --overlap 10m --wait',
      text: 'rotates the key and revokes the old one after 10 minutes',
    },
  ],
  async run(context, values, [role = '']) {
    parseAuthRole(role, values.mount);
    const holder = parseApiKeyOwner(values.holder);
    const overlap = parseSecondsOption('overlap', values.overlap ?? '24h') ?? 0;
    const [ttl, wrap, once] = [
      parseSecondsOption('ttl', values.ttl),
      parseSecondsOption('wrap', values.wrap),
      values['idempotency-key'],
    ];
    if (wrap !== undefined && once !== undefined) {
      throw new QuorateError('usage', '--wrap and --idempotency-key cannot be combined');
    }
    const outputFile = resolveApiKeyOutputFile(context, values.output);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const keys = await openApiKeyClientForRole(session, role, values.mount);
    const { at } = keys;
    const { roleId = null, keyTtlSeconds } = keys.role;
    const buildRequest = async (): Promise<ApiKeyRequest> => {
      const oldKey = findCurrentKey(await keys.list(), holder, role);
      return {
        holder,
        networks: oldKey.networks,
        // The role's TTL may have been lowered since the old key was issued.
        ttl: ttl ?? (oldKey.ttl > 0 && (keyTtlSeconds === 0 || oldKey.ttl < keyTtlSeconds) ? oldKey.ttl : undefined),
        replaces: { accessor: oldKey.accessor, until: Date.now() + overlap * 1000 },
      };
    };
    const key = await issueApiKeyToFile(
      outputFile,
      async () => requireRotatedKey(await keys.issue(buildRequest, { wrap, once })),
      async ({ accessor }) => once === undefined && (await keys.end(accessor)),
    );
    reportApiKeyReuse(context, key);
    await awaitApiKeyReplication(context, keys, key);
    if (!key.again) await warnAboutEarlierApiKeys(context, keys, key);
    const file = values.output ?? '';
    const [replaced, until] = [key.replaces ?? '', key.overlapEnds ?? Date.now()];
    if (values.wait === true) {
      context.output.say(
        `The new key is in ${file}. The old key stays valid for ${formatDuration((until - Date.now()) / 1000)}.`,
      );
      const { signal } = context;
      // One sleep lasts at most 24 days, and the overlap period may be longer.
      while (Date.now() < until && !signal.aborted) await systemClock.sleep(until - Date.now(), signal);
      if (signal.aborted) {
        throw new QuorateError('cancelled', `the old key ${replaced} was not revoked; both keys are valid`, {
          hint: `After the overlap period, run quorate access key revoke ${role} --replaced.`,
        });
      }
      await keys.end(replaced);
    }
    const result = { ...apiKeyToJson(at, key), roleId, file, oldRevoked: values.wait === true };
    context.output.result(result, () => [
      ...formatIssuedApiKey(context, key, { file, login: keys.login(file, wrap !== undefined) }),
      values.wait === true
        ? `      the old key, ${replaced}, is revoked`
        : `      the old key, ${replaced}, stays valid until you revoke it`,
    ]);
    return undefined;
  },
});

/** @throws QuorateError `usage`. */
function requireRotatedKey(key: ApiKeyIssueResult): ApiKeyIssueResult {
  if (key.replaces !== undefined) return key;
  key.secret.wipe();
  throw new QuorateError('usage', 'this idempotency key was already used with quorate access key issue for this role', {
    hint: 'Use a different idempotency key for the rotation.',
  });
}

/**
 * Returns the owner's only key that has not been replaced.
 * @throws QuorateError `lease-unknown`, `usage`.
 */
function findCurrentKey(keys: readonly ApiKey[], holder: string, role: string): ApiKey {
  const replaced = new Set(keys.map(({ replaces }) => replaces));
  const [key, ...others] = keys.filter((one) => one.holder === holder && !replaced.has(one.accessor));
  if (key === undefined) {
    throw new QuorateError('lease-unknown', `role ${role} has no API key for the owner given with --holder`, {
      hint: 'List the key owners with quorate access key list, or create a first key with quorate access key issue.',
    });
  }
  if (others.length > 0) {
    throw new QuorateError(
      'usage',
      `cannot choose a key to rotate: the owner has ${others.length + 1} keys for role ${role}`,
      {
        hint: 'Revoke the unused keys, or issue a new key and revoke the old one manually.',
      },
    );
  }
  return key;
}
