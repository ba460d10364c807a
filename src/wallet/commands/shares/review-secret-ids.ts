import { isQuorateError } from '../../../core/errors.ts';
import type { ConfiguredWallet } from '../../cli/load-wallet.ts';
import { getManagedMpcNodeAuthRole } from '../../setup/mpc-node-vault-resources.ts';
import type { NodeAdminSession } from '../../setup/obsolete-resources.ts';
import { listNodeSecretIds, type NodeSecretId } from '../../setup/old-secret-ids.ts';

/** The consequences of a setup for the secret ids that a node already has. */
export interface SecretIdReview extends NodeAdminSession {
  readonly rolePath: string;
  /** The longest lifetime of the role's tokens. They are batch tokens, which cannot be revoked. */
  readonly tokenTtl: string;
  readonly toDestroy: readonly NodeSecretId[];
  /** These fail `--check`. */
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

/**
 * Finds a node's old secret ids: those of a replaced machine, and those that a newer one supersedes.
 * @returns undefined if the node has no AppRole, or nothing about it is replaced.
 * @throws QuorateError as `listNodeSecretIds`; `denied` only with `destroys`.
 */
export async function reviewSecretIds(
  loadedWallet: ConfiguredWallet,
  target: NodeAdminSession,
  { issues, destroys, signal }: { readonly issues: boolean; readonly destroys: boolean; readonly signal: AbortSignal },
): Promise<SecretIdReview | undefined> {
  const { node, config, session } = target;
  const { name } = loadedWallet.wallet;
  const role = getManagedMpcNodeAuthRole(name, node, config);
  if (role?.role.method !== 'approle' || !(issues || destroys || config['former-signing-keys'].length > 0))
    return undefined;
  const review = { ...target, rolePath: role.path, tokenTtl: role.role.ttl, toDestroy: [], problems: [], warnings: [] };
  let existing: readonly NodeSecretId[];
  try {
    existing = (await listNodeSecretIds(session, loadedWallet, node, signal)) ?? [];
  } catch (error) {
    if (destroys || !isQuorateError(error, 'denied')) throw error;
    const problem = `${node}'s old secret ids were not checked: ${error.message}. The token needs list on ${role.path}/secret-id, and update on ${role.path}/secret-id-accessor/lookup.`;
    return { ...review, problems: [problem] };
  }
  const newest = issues ? undefined : existing.at(-1);
  const old = existing.filter((one) => one !== newest || one.isForReplacedMachine === true);
  const toDestroy = destroys ? old : [];
  const remaining = existing.filter((one) => !toDestroy.includes(one));
  const setup = `quorate shares setup ${name} --node ${node}`;
  const destroy = `Once ${node} has its new secret id, destroy the old ones: ${setup} --destroy-old-secret-ids`;
  const replace = `Move ${node}'s secret id file away, and run: ${setup} --secret-ids DIR --destroy-old-secret-ids`;
  const hasReplacement = issues || newest?.isForReplacedMachine !== true;
  return {
    ...review,
    toDestroy,
    problems: remaining
      .filter((one) => one.isForReplacedMachine === true)
      .map(
        (one) =>
          `${describeSecretId(one)} can still log in as ${node}, whose signing key has since been replaced. ${hasReplacement ? destroy : replace}`,
      ),
    warnings: remaining.flatMap((one) => {
      if (one.isForReplacedMachine === true) return [];
      if (issues) return [`${describeSecretId(one)} can still log in as ${node}. ${destroy}`];
      return one.isForReplacedMachine === undefined && one.expires === undefined
        ? [`${describeSecretId(one)} may be from before ${node}'s signing key was replaced. ${replace}`]
        : [];
    }),
  };
}

export function describeSecretId({ accessor, created, expires }: NodeSecretId): string {
  const expiry = expires === undefined ? 'no expiry' : `expires ${expires.slice(0, 10)}`;
  return `the secret id with accessor ${accessor} (issued ${created.slice(0, 10)}, ${expiry})`;
}
