import { findHclBlocks, parseHcl } from '../../../core/documents/hcl.ts';
import { escapeRegExp } from '../../../core/escape-regexp.ts';
import { mayContainSecret } from '../../../core/secret-detection.ts';
import { endpointPath, readPath } from '../../../vault/api/node-vault-commands.ts';
import { fetchMissingCapabilities } from '../../../vault/auth/capabilities.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../../vault/responses/parse.ts';
import type { PolicyRule } from '../../../vault/setup/resource.ts';
import { deleteStaleResources } from '../../../vault/setup/stale-resources.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';

/*
 * Custodians allow one restore with the policy `restore` (docs/snapshots.md). A snapshot that was saved while that
 * policy existed brings it back, and the snapshot for undoing a restore always is one. The policy therefore allows its
 * own deletion.
 */

const RESTORE_PERMISSION_CHECK = 'restore-permission';
const RESTORE_POLICY = 'restore';
const RESTORE_POLICY_PATH = endpointPath('readAclPolicy', { name: RESTORE_POLICY });
/** The name of the policy and of the AppRole role in ceremonies/init.yaml. */
const CEREMONY_LOGIN = 'ceremony';
const RESTORE_RULES: readonly PolicyRule[] = [
  [endpointPath('restoreSnapshot'), 'update'],
  [endpointPath('forceRestoreSnapshot'), 'update'],
];

interface RestorePermission {
  readonly isGranted: boolean;
  /** Names exactly the object that was checked. */
  readonly finding: string;
}

/** Deletes the policy `restore` if it allows its own deletion. Another policy of that name may be meant to stay. */
export async function deleteOneTimeRestorePolicy(run: CeremonyContext, session: PeerSession): Promise<void> {
  const root = session.inNamespace('');
  const rules = await fetchPolicyRules(run, root, RESTORE_POLICY);
  const deletesItself = rules.some(([path, ...granted]) => path === RESTORE_POLICY_PATH && granted.includes('delete'));
  if (!deletesItself || !permitsRestore(rules)) return;
  await deleteStaleResources(root, [{ path: RESTORE_POLICY_PATH, lines: [] }], {
    signal: run.signal,
    onDone: () => {
      run.people.say(`  deleted the policy ${RESTORE_POLICY}, which was restored with the snapshot`);
    },
  });
  const request = `DELETE ${RESTORE_POLICY_PATH}`;
  await run.record({ event: 'write', peer: session.peer.name, request, fields: [], status: 204 });
}

/**
 * Finds out whether the ceremony credentials can restore. The server answers that for a token with the ceremony policy.
 * An administrator's token reads the policies of the ceremony role instead.
 * @throws QuorateError `denied`, `document-invalid`, and as a request does.
 */
export async function fetchRestorePermission(run: CeremonyContext, session: PeerSession): Promise<RestorePermission> {
  const { signal } = run;
  const root = session.inNamespace('');
  const readFields = async (path: string): Promise<ResponseFields | null> =>
    (await root.read(path, { signal })) as ResponseFields | null;
  const token = await readFields(readPath('tokenLookupSelf'));
  if ([token?.['policies'], token?.['identity_policies']].flat().includes(CEREMONY_LOGIN)) {
    const missing = await fetchMissingCapabilities(root, RESTORE_RULES, { reading: false, signal });
    const isGranted = missing.length < RESTORE_RULES.length;
    return { isGranted, finding: `the ceremony credentials ${isGranted ? 'can' : 'cannot'} restore a snapshot` };
  }
  const role = await readFields(readPath('getApproleRole', { mount_point: 'approle', role_name: CEREMONY_LOGIN }));
  const attached = role?.['token_policies'];
  const names = Array.isArray(attached) ? attached.map(String) : [CEREMONY_LOGIN, RESTORE_POLICY];
  for (const name of names) {
    if (!permitsRestore(await fetchPolicyRules(run, root, name))) continue;
    const holder = role === null ? 'which the ceremony credentials may have' : 'of the ceremony role';
    return {
      isGranted: true,
      finding: `the policy ${formatPolicyName(name)}, ${holder}, permits restoring a snapshot`,
    };
  }
  return {
    isGranted: false,
    finding: `no ceremony policy permits a restore (checked: ${names.map(formatPolicyName).join(', ')})`,
  };
}

/** A record refuses a name that looks like a secret, such as one that contains a hash. */
const formatPolicyName = (name: string): string => (mayContainSecret(name) ? '[name withheld]' : name);

/** Records the result, and warns unless the permission is known to be gone. */
export async function recordRestorePermission(
  run: CeremonyContext,
  permission: RestorePermission | undefined,
): Promise<void> {
  const finding = (
    permission?.finding ?? 'it was not checked whether the ceremony credentials can restore a snapshot'
  ).slice(0, 390);
  if (permission?.isGranted === false) {
    await run.record({ event: 'check', code: RESTORE_PERMISSION_CHECK, ok: true, finding });
    run.people.say(`  ${finding}`);
    return;
  }
  const mend =
    'With that permission, one person can roll the cluster back without custodians. Follow "Remove the restore permission" in docs/snapshots.md.';
  await run.record({ event: 'check', code: RESTORE_PERMISSION_CHECK, ok: false, finding, mend });
  run.people.say(`  WARNING: ${finding}. ${mend}`);
}

/** Returns no rules for a policy that does not exist. */
async function fetchPolicyRules(
  { signal }: CeremonyContext,
  session: PeerSession,
  name: string,
): Promise<readonly PolicyRule[]> {
  const data = (await session.read(readPath('readAclPolicy', { name }), { signal })) as ResponseFields | null;
  return typeof data?.['policy'] === 'string' ? parsePolicyRules(data['policy'], name) : [];
}

/** @throws QuorateError `document-invalid`. */
export function parsePolicyRules(text: string, name: string): readonly PolicyRule[] {
  return findHclBlocks(parseHcl(text, `the policy ${name}`), 'path', 1).map(({ labels: [path = ''], body }) => [
    path.replace(/^\//, ''),
    ...body.entries.flatMap(({ keys: [key], value }) => {
      // The legacy form `policy = "write"`.
      if (key === 'policy') return value === 'write' || value === 'sudo' ? ['update'] : [];
      return key === 'capabilities' ? [value].flat().filter((one) => typeof one === 'string') : [];
    }),
  ]);
}

/** Ignores rules that deny, so it may report a permission that the server would refuse, but misses none. */
export function permitsRestore(rules: readonly PolicyRule[]): boolean {
  return rules.some(([glob, ...granted]) => {
    const segments = glob.replace(/\*$/, '').split('/');
    const source = segments.map((one) => (one === '+' ? '[^/]+' : escapeRegExp(one))).join('/');
    const pattern = new RegExp(`^${source}${glob.endsWith('*') ? '' : '$'}`);
    return granted.includes('update') && RESTORE_RULES.some(([path]) => pattern.test(path));
  });
}
