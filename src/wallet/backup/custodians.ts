import { type WalletBackupConfig, listCustodianIdentifiers } from '../../config/wallet-backup.ts';
import { QuorateError } from '../../core/errors.ts';

/** @throws QuorateError `policy` when a person or a key serves the backups of two nodes. */
export function assertNoSharedCustodians(
  wallet: string,
  nodes: Readonly<Record<string, { readonly backup?: WalletBackupConfig | undefined }>>,
): void {
  const nodeByIdentifier = new Map<string, string>();
  for (const [node, { backup }] of Object.entries(nodes)) {
    for (const custodian of backup?.custodians ?? []) {
      for (const identifier of listCustodianIdentifiers(custodian)) {
        const otherNode = nodeByIdentifier.get(identifier) ?? node;
        nodeByIdentifier.set(identifier, node);
        if (otherNode === node) continue;
        throw new QuorateError(
          'policy',
          `${custodian.name} (or their key) is a backup custodian of both ${otherNode} and ${node} of ${wallet}`,
          {
            hint: 'Give each node different custodians: anyone who can decrypt two backups has two key shares.',
          },
        );
      }
    }
  }
}
