import { apiCall } from '../../../vault/api/commands.ts';
import type { VaultRequestOptions, Peer, SealStatus } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { rethrowUnexpected, isQuorateError } from '../../../core/errors.ts';
import { findRecordedChecks } from '../../record/events.ts';

/**
 * What a server says of its seal while the seal is changed. Between the unsealing with `migrate` and the step-down, and
 * on the old leader after it, OpenBao 2.7.2 answers `sys/seal-status` with 500 and names both types. Vault 1.21.4 and
 * 2.0.1 answer with the new type and `migration: true`, until the cluster's keys are under the new seal.
 */
export type SealMigrationStatus =
  | { readonly kind: 'away'; readonly why: string }
  /** It led, and could not put the cluster's keys under its new seal. For a moment one that was just opened looks so too. */
  | { readonly kind: 'failed'; readonly type: string }
  | { readonly kind: 'uninitialised' }
  /** `type` is what its configuration says. */
  | { readonly kind: 'sealed'; readonly type: string; readonly seal: SealStatus }
  /** `pending`: it reports that the cluster's keys are not under the seal of its configuration. */
  | { readonly kind: 'open'; readonly type: string; readonly pending: boolean; readonly leads: boolean };

/** The types of the seals. */
export interface OldAndNewSealTypes {
  readonly from: string;
  readonly to: string;
}

/** The code of a check that says what a peer should say of its seal, and what it says. */
export const MIGRATION_STAGE_CHECK = 'stage';

const STATUS_TIMEOUT_MS = 5000;
const BOTH_TYPES = /barrier seal type of "[\w-]+" does not match (?:loaded|expected) type of "([\w-]+)"/;

/** @throws QuorateError `cancelled` only. */
export async function fetchMigrationStatus(
  run: Pick<CeremonyContext, 'signal'>,
  peer: Peer,
): Promise<SealMigrationStatus> {
  const options = { signal: run.signal, timeout: STATUS_TIMEOUT_MS };
  try {
    const reply = await peer.session().request(...apiCall('status'), undefined, options);
    const [, type] = reply.errors.map((text) => BOTH_TYPES.exec(text)).find((found) => found !== null) ?? [];
    if (reply.status === 500 && type !== undefined) return await fetchPendingStatus(peer, type, options);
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

/** A peer whose migration failed does not report itself as sealed, except when it is asked for the leader (both servers). */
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

/** One look at each peer of the cluster. */
export async function fetchClusterMigrationStatus(
  run: Pick<CeremonyContext, 'signal' | 'cluster'>,
): Promise<readonly { readonly peer: Peer; readonly look: SealMigrationStatus }[]> {
  return Promise.all(run.cluster.peers.map(async (peer) => ({ peer, look: await fetchMigrationStatus(run, peer) })));
}

/**
 * Whether the peer runs, is open, and has the new seal in its configuration. Where both seals are of one type no server
 * says which it has: it is over when it was seen shut with the migration pending, and then open. Shut alone is not enough:
 * before the shares were given somebody may have put the old configuration back, with which it opens by itself.
 */
export function isPeerOnNewSeal(
  run: Pick<CeremonyContext, 'events'>,
  { name }: Pick<Peer, 'name'>,
  look: SealMigrationStatus,
  { from, to }: OldAndNewSealTypes,
): boolean {
  if (look.kind !== 'open' || look.type !== to) return false;
  if (from !== to) return true;
  const stages = findRecordedChecks(run.events, MIGRATION_STAGE_CHECK).filter(({ facts }) => facts?.['peer'] === name);
  const shut = stages.findIndex(
    ({ facts }) => facts?.['actual state'] === 'sealed' && facts['actual migration'] === true,
  );
  return shut >= 0 && stages.slice(shut).some(({ facts }) => facts?.['actual state'] === 'open');
}

/** Whether the peer says that the cluster's keys are under the new seal; where both are of one type, a leader that is over. */
export function areKeysEncryptedByNewSeal(
  run: Pick<CeremonyContext, 'events'>,
  peer: Peer,
  look: SealMigrationStatus,
  seals: OldAndNewSealTypes,
): boolean {
  if (look.kind !== 'open' || look.type !== seals.to || look.pending) return false;
  return seals.from !== seals.to || (look.leads && isPeerOnNewSeal(run, peer, look, seals));
}

/** In words, for people and the record. */
export function describeMigrationStatus(look: SealMigrationStatus): string {
  switch (look.kind) {
    case 'away':
      return look.why;
    case 'failed':
      return `sealed itself, because it cannot encrypt with its new seal (${look.type})`;
    case 'uninitialised':
      return 'not initialised';
    case 'sealed':
      return `sealed, seal ${look.type}, migration ${look.seal.migration ? 'pending' : 'not pending'}`;
    case 'open':
      return look.pending
        ? `unsealed, seal ${look.type} configured, but the cluster's keys are under another seal`
        : `unsealed, seal ${look.type}, migration not pending`;
  }
}
