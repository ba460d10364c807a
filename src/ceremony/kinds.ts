import { QuorateError } from '../core/errors.ts';
import type { Kind } from './kind.ts';

interface KindEntry {
  readonly summary: string;
  readonly load: () => Promise<Kind>;
}

/** Every kind of ceremony, loaded only when it is used. */
const KINDS = {
  'init': {
    summary: 'initialise a new cluster, and verify that each custodian can read their share',
    load: async () => (await import('./kinds/init.ts')).init,
  },
  'unseal': {
    summary: 'unseal every sealed peer, checking each key share before it is sent',
    load: async () => (await import('./kinds/unseal.ts')).unseal,
  },
  'drill': {
    summary: "verify that a set of custodians' key shares is valid; changes nothing",
    load: async () => (await import('./kinds/drill.ts')).drill,
  },
  'root-token': {
    summary: 'generate a root token, apply one reviewed plan with it, and revoke it',
    load: async () => (await import('./kinds/root-token.ts')).rootToken,
  },
  'rotate-keyring': {
    summary: 'rotate the encryption key for new writes; key shares do not change',
    load: async () => (await import('./kinds/rotate-keyring.ts')).rotateKeyring,
  },
  'seal': {
    summary: 'seal every peer, after checking that the cluster can be unsealed again',
    load: async () => (await import('./kinds/seal.ts')).seal,
  },
  'restart': {
    summary: 'restart or upgrade the peers one at a time, with the shares entered once',
    load: async () => (await import('./kinds/restart.ts')).restart,
  },
  'rotate-root-key': {
    summary: 'issue new unseal key shares; count, threshold and custodians may change',
    load: async () => (await import('./kinds/rotate-root-key.ts')).rotateRootKey,
  },
  'rotate-recovery-key': {
    summary: 'issue new recovery key shares for a cluster with auto-unseal',
    load: async () => (await import('./kinds/rotate-recovery-key.ts')).rotateRecoveryKey,
  },
  'migrate-seal': {
    summary: 'migrate between Shamir, HSM and key service seals without downtime',
    load: async () => (await import('./kinds/migrate-seal.ts')).migrateSeal,
  },
  'verify-snapshot': {
    summary: 'verify on a temporary server that a snapshot unseals and its data decrypts',
    load: async () => (await import('./kinds/verify-snapshot.ts')).verifySnapshot,
  },
  'restore-snapshot': {
    summary: 'restore a snapshot onto empty servers, or in place',
    load: async () => (await import('./kinds/restore-snapshot.ts')).restoreSnapshot,
  },
  'recover': {
    summary: 'restore a sealed cluster from a snapshot after a failed rotation',
    load: async () => (await import('./kinds/recover.ts')).recover,
  },
  'restore-share': {
    summary: "restore an MPC node's share from its backup, with the backup's custodians",
    load: async () => (await import('./kinds/restore-share.ts')).restoreShareKind,
  },
} as const satisfies Record<string, KindEntry>;

type KindName = keyof typeof KINDS;

/** The kinds with one line each, for lists and help. */
export function kindSummaries(): readonly { readonly name: KindName; readonly summary: string }[] {
  return (Object.keys(KINDS) as KindName[]).map((name) => ({ name, summary: KINDS[name].summary }));
}

/** @throws QuorateError `usage` for an unknown kind. */
export async function loadKind(name: string): Promise<Kind> {
  if (!Object.hasOwn(KINDS, name)) {
    throw new QuorateError('usage', `unknown ceremony type: ${name}`, {
      hint: `Use one of: ${Object.keys(KINDS).join(', ')}.`,
    });
  }
  return KINDS[name as KindName].load();
}
