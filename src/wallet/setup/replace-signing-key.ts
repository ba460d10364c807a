import type { WalletConfig } from '../../config/config.ts';
import { appendYaml, hasYamlEntry, replaceYamlString } from '../../core/documents/edit-yaml.ts';
import { QuorateError } from '../../core/errors.ts';

/** The replacement of one node's signing key in one wallet. */
export interface SigningKeyChange {
  readonly wallet: string;
  readonly node: string;
  readonly key: string;
  readonly oldKey: string;
  /** The last epoch for which the old key stays valid. */
  readonly lastEpoch: number;
}

/** Reports whether a wallet pins this key for any node, now or as a former key. */
export function isSigningKeyTaken({ nodes, 'removed-nodes': removed = [] }: WalletConfig, key: string): boolean {
  return (
    removed.some((one) => one.key === key) ||
    Object.values(nodes).some(
      (node) => node['signing-key'] === key || node['former-signing-keys'].some((former) => former.key === key),
    )
  );
}

/**
 * Returns the text of quorate.yaml with the new keys pinned, and the old keys in `former-signing-keys`.
 * @throws QuorateError `document-invalid`.
 */
export function replaceSigningKeys(text: string, changes: readonly SigningKeyChange[]): string {
  return changes.reduce((edited, change) => replaceSigningKey(edited, change), text);
}

function replaceSigningKey(text: string, { wallet, node, key, oldKey, lastEpoch }: SigningKeyChange): string {
  const nodePath = ['wallets', wallet, 'nodes', node];
  const replaced = replaceYamlString(text, [...nodePath, 'signing-key'], key);
  if (replaced === undefined) {
    throw new QuorateError(
      'document-invalid',
      `cannot replace the signing key: the signing-key of ${node} in ${wallet} is not a literal value in quorate.yaml`,
      { hint: "Replace the YAML alias in the node's entry with the key itself." },
    );
  }
  const formerKey = { 'key': oldKey, 'last-epoch': lastEpoch };
  const listPath = [...nodePath, 'former-signing-keys'];
  return hasYamlEntry(replaced, listPath)
    ? appendYaml(replaced, listPath, [formerKey])
    : appendYaml(replaced, nodePath, { 'former-signing-keys': [formerKey] });
}
