import { findRecordedChecks } from '../../../record/events.ts';
import { RECOVERY_NEXT_STEP_CHECK } from '../../../record/node-recovery-results.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { toRecordText } from './recovery-context.ts';
import type { NodeWallet } from './replacement-machine.ts';
import { findRevocableRole } from './revoke-logins.ts';
import { STORE_BEHIND_CHECK } from './update-stores.ts';

type NextStep = readonly [text: string, command?: string];

/**
 * Records the steps that follow the ceremony.
 * @param notRelayed the wallets with a store that the ceremony could not update.
 */
export async function recordNextSteps(
  run: CeremonyContext,
  node: string,
  targets: readonly NodeWallet[],
  notRelayed: readonly string[],
): Promise<void> {
  /** Returns one step for all of these wallets, with a placeholder in the command if there are several. */
  const forWallets = (names: readonly string[], build: (list: string, name: string) => NextStep): NextStep[] =>
    names.length === 0 ? [] : [build(names.join(', '), names.length === 1 ? names.join('') : 'NAME')];
  const select = (matches: (target: NodeWallet) => boolean): string[] =>
    targets.filter(matches).map(({ name }) => name);
  const behind = findRecordedChecks(run.events, STORE_BEHIND_CHECK).map(({ facts }) => ({
    wallet: String(facts?.['wallet']),
    node: String(facts?.['node']),
  }));
  const otherNodesBehind = [...new Set(behind.map((one) => one.node))].filter((one) => one !== node);
  const tokenTtls = new Set(targets.flatMap((target) => findRevocableRole(run, target, node)?.tokenTtl ?? []));
  const steps: NextStep[] = [
    ...forWallets(
      select(({ nodeConfig }) => nodeConfig['tls-root'] !== undefined),
      (list, name) => [
        `Create ${node}'s new TLS root certificate for ${list}, and replace its tls-root in quorate.yaml. Until then, the other nodes trust the old machine:`,
        `quorate node tls ${name} --node ${node} --root`,
      ],
    ),
    [
      'Commit quorate.yaml, and distribute it to every node, operator and custodian. Regenerate the units and manifests.',
    ],
    ...forWallets(notRelayed, (list, name) => [
      `As an operator with access to all clusters, update the KV stores of ${list}:`,
      `quorate shares refresh ${name}`,
    ]),
    ...otherNodesBehind.flatMap((other) =>
      forWallets([...new Set(behind.filter((one) => one.node === other).map(({ wallet }) => wallet))], (list) => [
        `${other}'s KV store was behind for ${list}. If its cluster was restored from a snapshot, restore the missing shares on ${other}:`,
        `quorate node recover --node ${other}`,
      ]),
    ),
    ...forWallets(
      select(({ nodeConfig }) => nodeConfig.backup?.copies.length === 0),
      (list, name) => [`Renew the backup report of ${list}:`, `quorate shares backup ${name} --node ${node} --to DIR`],
    ),
    ...forWallets(
      select(({ isKeyring }) => isKeyring),
      (list) => [`Restore the program's database for ${list}; quorate has no backup of it.`],
    ),
    tokenTtls.size === 0
      ? [`Start ${node}, and sign a test message.`]
      : [
          `The old machine's batch tokens can overwrite ${node}'s store for up to ${[...tokenTtls].join(' or ')} after the revocation. Then start ${node} with its new SecretID files, and sign a test message.`,
        ],
    ...forWallets(
      select(({ isKeyring }) => !isKeyring),
      (list) => [`Refresh the shares of ${list} with the MPC program, because the old machine may be compromised.`],
    ),
    ...forWallets(
      select(({ isKeyring }) => isKeyring),
      (list, name) => [
        `Rotate ${list}, have the program reseal its records, replace any imported key, and destroy the old versions:`,
        `quorate keyring rotate ${name} --node ${node}`,
      ],
    ),
    [
      "Take new snapshots, and remove the operators' credentials from this machine. Restoring an older snapshot revives the old machine's login; then run this ceremony again.",
    ],
  ];
  for (const [text, command] of steps) {
    const facts = command === undefined ? undefined : { command: toRecordText(command) };
    await run.record({ event: 'check', code: RECOVERY_NEXT_STEP_CHECK, ok: true, finding: toRecordText(text), facts });
  }
}
