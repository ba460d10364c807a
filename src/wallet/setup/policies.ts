import { endpointPath } from '../../vault/api/commands.ts';
import { type PolicyRule, policyText } from '../../vault/setup/resource.ts';
import { envelopesPlace, statementsPlace } from '../shares/kv-store.ts';

export const policyPath = (name: string): string => endpointPath('writeAclPolicy', { name });

export const policyPrefix = (wallet: string): string => `quorate-shares-${wallet}-`;
/** The name of a node's policy, which reaches the node's entries of one wallet and nothing else. */
export const nodePolicy = (wallet: string, node: string): string => `${policyPrefix(wallet)}${node}`;
/** The name of the operators' policy, which allows relaying statements between stores and reaches no share. */
export const operatorPolicy = (wallet: string, node: string): string => `${nodePolicy(wallet, node)}-operator`;

const readWrite = (mount: string, path: string): PolicyRule => [`${mount}/data/${path}`, 'create', 'read', 'update'];

export function operatorPolicyText(mount: string, wallet: string): string {
  return policyText([readWrite(mount, statementsPlace(mount, wallet).path)]);
}

/** Returns the node policy as versions without shares in parts wrote it. Servers still hold this exact text. */
export function policyTextWithoutParts(mount: string, wallet: string): string {
  return policyText(
    [envelopesPlace(mount, wallet), statementsPlace(mount, wallet)].map(({ path }) => readWrite(mount, path)),
  );
}

export function nodePolicyText(mount: string, wallet: string): string {
  const parts = `${wallet}/parts/*`;
  // Every epoch adds entries for its parts, so the node must be able to delete those of retired epochs.
  const partRules = policyText([readWrite(mount, parts), [`${mount}/metadata/${parts}`, 'delete', 'list']]);
  return `${policyTextWithoutParts(mount, wallet)}${partRules}`;
}

/**
 * Finds the wallet that a policy is for, and whether its text is exactly one that a setup writes. The name is not enough:
 * wallet `a-b` with node `c` and wallet `a` with node `b-c` get the same one.
 */
export function identifyPolicy(text: string): { readonly wallet: string; readonly isGenerated: boolean } | undefined {
  const [, mount, wallet] = /path "([^"/]+)\/data\/([^"/]+)\/(?:envelopes|statements)"/.exec(text) ?? [];
  if (mount === undefined || wallet === undefined) return undefined;
  const generators = [nodePolicyText, policyTextWithoutParts, operatorPolicyText];
  return { wallet, isGenerated: generators.some((generate) => generate(mount, wallet).trim() === text.trim()) };
}
