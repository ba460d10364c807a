import { endpointPath } from '../../vault/api/node-vault-commands.ts';
import { type PolicyRule, renderPolicyHcl } from '../../vault/setup/resource.ts';
import { getEncryptedSharesKvPath, getShareStatusStatementsKvPath } from '../shares/kv-store.ts';

export const getAclPolicyPath = (name: string): string => endpointPath('writeAclPolicy', { name });

export const getWalletPolicyPrefix = (wallet: string): string => `quorate-shares-${wallet}-`;
/** Returns the name of a node's policy, which grants access only to the node's entries for one wallet. */
export const getNodePolicyName = (wallet: string, node: string): string => `${getWalletPolicyPrefix(wallet)}${node}`;
/**
 * Returns the name of the operators' policy, which allows copying statements between stores, but no access to shares.
 */
export const getOperatorPolicyName = (wallet: string, node: string): string =>
  `${getNodePolicyName(wallet, node)}-operator`;

const readWrite = (mount: string, path: string): PolicyRule => [`${mount}/data/${path}`, 'create', 'read', 'update'];

export function renderOperatorPolicy(mount: string, wallet: string): string {
  return renderPolicyHcl([readWrite(mount, getShareStatusStatementsKvPath(mount, wallet).path)]);
}

/** Renders the node policy of versions that did not store shares in parts. Servers still hold this exact text. */
export function renderLegacyNodePolicy(mount: string, wallet: string): string {
  return renderPolicyHcl(
    [getEncryptedSharesKvPath(mount, wallet), getShareStatusStatementsKvPath(mount, wallet)].map(({ path }) =>
      readWrite(mount, path),
    ),
  );
}

export function renderNodePolicy(mount: string, wallet: string): string {
  const parts = `${wallet}/parts/*`;
  // Every epoch adds entries for its parts, so the node must be able to delete those of retired epochs.
  const partRules = renderPolicyHcl([readWrite(mount, parts), [`${mount}/metadata/${parts}`, 'delete', 'list']]);
  return `${renderLegacyNodePolicy(mount, wallet)}${partRules}`;
}

/**
 * Finds the wallet that a policy is for, and whether its text is exactly one that a setup writes. The name is not enough:
 * wallet `a-b` with node `c` and wallet `a` with node `b-c` get the same one.
 */
export function identifyWalletPolicy(
  text: string,
): { readonly wallet: string; readonly isGenerated: boolean } | undefined {
  const [, mount, wallet] = /path "([^"/]+)\/data\/([^"/]+)\/(?:envelopes|statements)"/.exec(text) ?? [];
  if (mount === undefined || wallet === undefined) return undefined;
  const generators = [renderNodePolicy, renderLegacyNodePolicy, renderOperatorPolicy];
  return { wallet, isGenerated: generators.some((generate) => generate(mount, wallet).trim() === text.trim()) };
}
