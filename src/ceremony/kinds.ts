import { QuorateError } from '../core/errors.ts';
import type { Kind } from './kind.ts';

interface KindEntry {
  readonly summary: string;
  readonly load: () => Promise<Kind>;
}

/** Every kind of ceremony, loaded only when it is used. */
const KINDS = {
  'init': {
    summary: 'initialise a new cluster; every custodian proves that they can read their share',
    load: async () => (await import('./kinds/init.ts')).init,
  },
  'unseal': {
    summary: 'give shares to every sealed peer, each checked before it is sent',
    load: async () => (await import('./kinds/unseal.ts')).unseal,
  },
  'drill': {
    summary: 'prove that a set of custodians can open the cluster; changes nothing',
    load: async () => (await import('./kinds/drill.ts')).drill,
  },
  'root-token': {
    summary: 'generate a root token by quorum for one reviewed plan, and revoke it',
    load: async () => (await import('./kinds/root-token.ts')).rootToken,
  },
  'rotate-keyring': {
    summary: 'rotate the encryption key for new writes; no share changes',
    load: async () => (await import('./kinds/rotate-keyring.ts')).rotateKeyring,
  },
  'seal': {
    summary: 'seal every peer, once an unseal quorum is seen to be at hand',
    load: async () => (await import('./kinds/seal.ts')).seal,
  },
  'restart': {
    summary: 'restart or upgrade the peers one at a time, with the shares entered once',
    load: async () => (await import('./kinds/restart.ts')).restart,
  },
  'rotate-root-key': {
    summary: 'new unseal shares: n, threshold and custodians may change',
    load: async () => (await import('./kinds/rotate-root-key.ts')).rotateRootKey,
  },
  'rotate-recovery-key': {
    summary: 'new recovery shares of a cluster that unseals itself',
    load: async () => (await import('./kinds/rotate-recovery-key.ts')).rotateRecoveryKey,
  },
  'migrate-seal': {
    summary: 'migrate to another seal without downtime: shares, an HSM or a key service',
    load: async () => (await import('./kinds/migrate-seal.ts')).migrateSeal,
  },
  'verify-snapshot': {
    summary: 'prove on a temporary server that a snapshot opens and its data decrypts',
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
    throw new QuorateError('usage', `there is no kind of ceremony called ${name}`, {
      hint: `Kinds: ${Object.keys(KINDS).join(', ')}.`,
    });
  }
  return KINDS[name as KindName].load();
}
