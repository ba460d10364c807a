import { resolve } from 'node:path';
import type { RecoverNodeScript } from '../../../ceremony-protocol/scripts/recover-node.ts';
import { rethrowUnexpected } from '../../../core/errors.ts';
import { listNodeSecretIds } from '../../../wallet/setup/old-secret-ids.ts';
import type { PreflightContext } from '../../engine/ceremony-kind.ts';
import { failedCheck, passedCheck, type PreflightFinding, preflightNotice } from '../../preflight/findings.ts';
import { readSamplesFile } from '../restore-share/keyring-samples.ts';
import { assessWallet, type WalletAssessment } from './assess-wallet.ts';
import { assertKeyIsUsable } from './pin-signing-key.ts';
import { openMachine, toRecordText } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';
import { describeManualRevocation, findAppRole, getRoleCheckCode } from './revoke-logins.ts';

export const COMMIT_RECORD_CHECK = 'commit-record';

/** Checks everything that needs neither the new signing key nor the node's login. Changes nothing. */
export async function checkNodeRecovery(script: RecoverNodeScript, run: PreflightContext): Promise<PreflightFinding[]> {
  const machine = await openMachine(script, run);
  const targets = await machine.listWallets();
  const assessments: WalletAssessment[] = [];
  for (const target of targets) assessments.push(await assessWallet(machine, target));
  const key = await machine.readSigningKey();
  if (key !== undefined) assertKeyIsUsable(targets, key);
  const findings = [...(await checkScope(script, machine, targets)), ...(await checkSamples(script, run, targets))];
  for (const assessment of assessments) {
    findings.push(
      ...checkSource(assessment, key, run.remote !== undefined),
      ...(await checkRole(run, machine, assessment.target)),
    );
  }
  return findings.map((one) => ({ ...one, message: toRecordText(one.message) }));
}

async function checkScope(
  { node, cluster }: RecoverNodeScript,
  machine: ReplacementMachine,
  targets: readonly NodeWallet[],
): Promise<PreflightFinding[]> {
  const findings = [
    targets.some(({ nodeConfig }) => nodeConfig.cluster === cluster)
      ? passedCheck('cluster', `${node} is recovered for ${targets.map(({ name }) => name).join(', ')}`)
      : failedCheck(
          'cluster',
          `${node} does not store its shares in the cluster ${cluster}`,
          "Set cluster in the ceremony script to the cluster that stores the MPC node's key shares.",
        ),
  ];
  const omitted = await machine.listOmittedWallets();
  if (omitted.length > 0) {
    const notice = `This ceremony neither restores nor revokes anything for ${omitted.join(', ')}.`;
    findings.push(preflightNotice('wallets', notice));
  }
  if (targets.some(({ nodeConfig }) => nodeConfig['signing-key'].startsWith('p256:')) && !(await machine.usesHsm())) {
    findings.push(
      failedCheck(
        'hsm',
        `${node} kept its keys in an HSM, but this machine would keep them in files`,
        'Select the HSM token with --module and --token, or with hsm in the ceremony script.',
      ),
    );
  }
  return findings;
}

async function checkSamples(
  { samples }: RecoverNodeScript,
  { scriptFolder }: PreflightContext,
  targets: readonly NodeWallet[],
): Promise<PreflightFinding[]> {
  const findings: PreflightFinding[] = [];
  for (const [name, file] of Object.entries(samples)) {
    if (targets.some((one) => one.name === name && one.isKeyring)) await readSamplesFile(resolve(scriptFolder, file));
    else findings.push(failedCheck('samples', `${name} is not a keyring of this ceremony`, 'Correct the name.'));
  }
  return findings;
}

function checkSource(assessment: WalletAssessment, key: string | undefined, isRemote: boolean): PreflightFinding[] {
  const { target, source, committed, storeErrors, unreadableFolders, lastEpoch } = assessment;
  const { name, nodeConfig } = target;
  const findings = [
    ...[...storeErrors].map(([node, { message }]) =>
      preflightNotice('stores', `${name}: cannot read ${node}'s KV store: ${message}`),
    ),
    ...unreadableFolders.map((problem) => preflightNotice('copies', `${name}: ${problem}`)),
  ];
  if (!('signed' in source)) {
    findings.push(preflightNotice('backup', `${name} will NOT be restored: ${source.problem}`));
    if (storeErrors.size === 0 || nodeConfig['signing-key'] === key) return findings;
    return [
      ...findings,
      failedCheck(
        'last-epoch',
        `${name}: the old signing key may have signed an epoch after ${lastEpoch}, which only an unreadable KV store records`,
        `Log in to every cluster of ${name}. Or run quorate shares enroll, and quorate shares replace-key --last-epoch.`,
      ),
    ];
  }
  const { threshold, custodians, created } = source.signed.manifest;
  const quorum = `${threshold} of ${custodians.map((one) => one.name).join(', ')}`;
  findings.push(
    passedCheck('manifest', `${name}: the backup of epoch ${committed} from ${created.slice(0, 10)} needs ${quorum}`),
    checkBackupIsLatest(assessment),
  );
  const signerCount = custodians.filter(({ ssh }) => ssh !== undefined).length;
  if (isRemote && signerCount < threshold) {
    findings.push(
      failedCheck(
        'ssh-keys',
        `${name}: only ${signerCount} custodians have an SSH key, which is needed to sign a remote submission`,
        'Omit --remote, and have the custodians enter their pieces of the backup passphrase on the MPC node.',
      ),
    );
  }
  return findings;
}

export function checkBackupIsLatest({ target: { name }, committed, uncertainty }: WalletAssessment): PreflightFinding {
  return uncertainty === undefined
    ? passedCheck(COMMIT_RECORD_CHECK, `${name}: epoch ${committed} is the current one according to the KV stores`)
    : failedCheck(
        COMMIT_RECORD_CHECK,
        `${name}: an epoch after the backup's epoch ${committed} may exist, because ${uncertainty}`,
        `Check your login to each cluster, mount every copy of the backups, and ask the other nodes' operators for their latest epoch. If no later epoch exists, add --accept ${COMMIT_RECORD_CHECK}.`,
      );
}

async function checkRole(
  { signal }: PreflightContext,
  machine: ReplacementMachine,
  target: NodeWallet,
): Promise<PreflightFinding[]> {
  const { node } = machine;
  const { name } = target;
  const role = findAppRole(target, node);
  if (role === undefined)
    return [preflightNotice('login', `${name} needs a manual step. ${describeManualRevocation(target, node)}`)];
  const code = getRoleCheckCode(name);
  try {
    const session = await machine.openAdminSession(target);
    if ((await session.read(role.path, { signal })) === null) {
      const fix = `The cluster is new, or its snapshot is older than ${name}. Run: quorate shares setup ${name} --node ${node}`;
      return [failedCheck(code, `${name}: the role ${role.path} does not exist`, fix)];
    }
    const { length } = (await listNodeSecretIds(session, target, node, signal)) ?? [];
    return [passedCheck(code, `${name}: all SecretIDs of ${role.path} will be destroyed (${length})`)];
  } catch (error) {
    rethrowUnexpected(error);
    if (error.code === 'cancelled') throw error;
    return [
      failedCheck(
        code,
        `${name}: cannot list ${node}'s SecretIDs: ${error.message}`,
        `Log in to the cluster ${target.nodeConfig.cluster} as for quorate shares setup. If you accept this check, revoking the login is a manual step.`,
      ),
    ];
  }
}
