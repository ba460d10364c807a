import { apiCall } from '../../../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions, Peer, SealStatus } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { rethrowUnexpected, isQuorateError } from '../../../core/errors.ts';
import { findRecordedChecks } from '../../../record/events.ts';

/**
 * A server's seal status during a migration. Between the unseal with `migrate` and the step-down, and on the old leader
 * afterwards, OpenBao 2.7.2 answers `sys/seal-status` with a 500 that names both types. Vault 1.21.4 and 2.0.1 report
 * the new type and `migration: true` until the cluster's keys are encrypted by the new seal.
 */
export type SealMigrationStatus =
  | { readonly kind: 'away'; readonly why: string }
  /** The peer became leader but could not encrypt with its new seal. A newly unsealed peer briefly looks the same. */
  | { readonly kind: 'failed'; readonly type: string }
  | { readonly kind: 'uninitialised' }
  /** `type` is the configured seal type. */
  | { readonly kind: 'sealed'; readonly type: string; readonly seal: SealStatus }
  /** `pending`: the peer reports that the cluster's keys are not yet encrypted by its configured seal. */
  | { readonly kind: 'open'; readonly type: string; readonly pending: boolean; readonly leads: boolean };

export interface OldAndNewSealTypes {
  readonly from: string;
  readonly to: string;
}

/** Code of the recorded check that compares a peer's expected and actual seal status. */
export const MIGRATION_STAGE_CHECK_CODE = 'stage';

const STATUS_TIMEOUT_MS = 5000;
const SEAL_TYPE_MISMATCH_PATTERN =
  /barrier seal type of "[\w-]+" does not match (?:loaded|expected) type of "([\w-]+)"/;

/**
 * Returns a peer's migration status.
 * @throws QuorateError `cancelled` only.
 */
export async function fetchMigrationStatus(
  run: Pick<CeremonyContext, 'signal'>,
  peer: Peer,
): Promise<SealMigrationStatus> {
  const options = { signal: run.signal, timeout: STATUS_TIMEOUT_MS };
  try {
    const response = await peer.session().request(...apiCall('status'), undefined, options);
    const [, type] =
      response.errors.map((text) => SEAL_TYPE_MISMATCH_PATTERN.exec(text)).find((match) => match !== null) ?? [];
    if (response.status === 500 && type !== undefined) return await fetchPendingStatus(peer, type, options);
    const seal = await peer.sealStatus(options);
    if (!seal.initialised) return { kind: 'uninitialised' };
    if (seal.sealed) return { kind: 'sealed', type: seal.type, seal };
    if (seal.flavour === 'vault' && seal.migration) return await fetchPendingStatus(peer, seal.type, options);
    const { isSelf: leads } = await peer.leader(options);
    return { kind: 'open', type: seal.type, pending: false, leads };
  } catch (error) {
    rethrowUnexpected(error);
    return { kind: 'away', why: error.message };
  }
}

/** A peer whose migration failed reports being sealed only in its response to `sys/leader` (OpenBao and Vault). */
async function fetchPendingStatus(
  peer: Peer,
  type: string,
  options: VaultRequestOptions,
): Promise<SealMigrationStatus> {
  try {
    return { kind: 'open', type, pending: true, leads: (await peer.leader(options)).isSelf };
  } catch (error) {
    if (isQuorateError(error, 'sealed')) return { kind: 'failed', type };
    throw error;
  }
}

/** Fetches the migration status of every peer. */
export async function fetchClusterMigrationStatus(
  run: Pick<CeremonyContext, 'signal' | 'cluster'>,
): Promise<readonly { readonly peer: Peer; readonly look: SealMigrationStatus }[]> {
  return Promise.all(run.cluster.peers.map(async (peer) => ({ peer, look: await fetchMigrationStatus(run, peer) })));
}

/**
 * Reports whether the peer is unsealed and configured with the new seal. If both seals have the same type, the status
 * cannot distinguish them, so the record must show the peer sealed with the migration pending, and then unsealed.
 * Sealed alone is not enough: an operator may have restored the old configuration, which auto-unseals, before the
 * shares were submitted.
 */
export function isPeerOnNewSeal(
  run: Pick<CeremonyContext, 'events'>,
  { name }: Pick<Peer, 'name'>,
  status: SealMigrationStatus,
  { from, to }: OldAndNewSealTypes,
): boolean {
  if (status.kind !== 'open' || status.type !== to) return false;
  if (from !== to) return true;
  const stages = findRecordedChecks(run.events, MIGRATION_STAGE_CHECK_CODE).filter(
    ({ facts }) => facts?.['peer'] === name,
  );
  const sealedIndex = stages.findIndex(
    ({ facts }) => facts?.['actual state'] === 'sealed' && facts['actual migration'] === true,
  );
  return sealedIndex >= 0 && stages.slice(sealedIndex).some(({ facts }) => facts?.['actual state'] === 'open');
}

/**
 * Reports whether the peer shows that the cluster's keys are encrypted by the new seal. If both seals have the same
 * type, the peer must be the leader and be on the new seal.
 */
export function areKeysEncryptedByNewSeal(
  run: Pick<CeremonyContext, 'events'>,
  peer: Peer,
  status: SealMigrationStatus,
  seals: OldAndNewSealTypes,
): boolean {
  if (status.kind !== 'open' || status.type !== seals.to || status.pending) return false;
  return seals.from !== seals.to || (status.leads && isPeerOnNewSeal(run, peer, status, seals));
}

/** Describes a migration status for the terminal and the record. */
export function describeMigrationStatus(status: SealMigrationStatus): string {
  switch (status.kind) {
    case 'away':
      return status.why;
    case 'failed':
      return `sealed itself, because it cannot encrypt with its new seal (${status.type})`;
    case 'uninitialised':
      return 'not initialised';
    case 'sealed':
      return `sealed, seal ${status.type}, migration ${status.seal.migration ? 'pending' : 'not pending'}`;
    case 'open':
      return status.pending
        ? `unsealed, seal ${status.type} configured, but the cluster's keys are under another seal`
        : `unsealed, seal ${status.type}, migration not pending`;
  }
}
