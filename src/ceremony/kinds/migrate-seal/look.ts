import { apiCall } from '../../../vault/api/commands.ts';
import type { CallOptions, Peer, SealStatus } from '../../../vault/peer.ts';
import type { Run } from '../../kind.ts';
import { assertFault, isQuorateError } from '../../../core/errors.ts';
import { checksOf } from '../../record/events.ts';

/**
 * What a server says of its seal while the seal is changed. Between the unsealing with `migrate` and the step-down, and
 * on the old leader after it, OpenBao 2.7.2 answers `sys/seal-status` with 500 and names both types. Vault 1.21.4 and
 * 2.0.1 answer with the new type and `migration: true`, until the cluster's keys are under the new seal.
 */
export type Look =
  | { readonly kind: 'away'; readonly why: string }
  /** It led, and could not put the cluster's keys under its new seal. For a moment one that was just opened looks so too. */
  | { readonly kind: 'failed'; readonly type: string }
  | { readonly kind: 'uninitialised' }
  /** `type` is what its configuration says. */
  | { readonly kind: 'sealed'; readonly type: string; readonly seal: SealStatus }
  /** `pending`: it reports that the cluster's keys are not under the seal of its configuration. */
  | { readonly kind: 'open'; readonly type: string; readonly pending: boolean; readonly leads: boolean };

/** The types of the seals. */
export interface Seals {
  readonly from: string;
  readonly to: string;
}

/** The code of a check that says what a peer should say of its seal, and what it says. */
export const STAGE = 'stage';

const TIMEOUT = 5000;
const BOTH_TYPES = /barrier seal type of "[\w-]+" does not match (?:loaded|expected) type of "([\w-]+)"/;

/** @throws QuorateError `cancelled` only. */
export async function lookAt(run: Pick<Run, 'signal'>, peer: Peer): Promise<Look> {
  const options = { signal: run.signal, timeout: TIMEOUT };
  try {
    const reply = await peer.session().request(...apiCall('status'), undefined, options);
    const [, type] = reply.errors.map((text) => BOTH_TYPES.exec(text)).find((found) => found !== null) ?? [];
    if (reply.status === 500 && type !== undefined) return await lookAtPending(peer, type, options);
    const seal = await peer.sealStatus(options);
    if (!seal.initialised) return { kind: 'uninitialised' };
    if (seal.sealed) return { kind: 'sealed', type: seal.type, seal };
    if (seal.flavour === 'vault' && seal.migration) return await lookAtPending(peer, seal.type, options);
    const { isSelf: leads } = await peer.leader(options);
    return { kind: 'open', type: seal.type, pending: false, leads };
  } catch (error) {
    assertFault(error);
    return { kind: 'away', why: error.message };
  }
}

/** A peer whose migration failed does not report itself as sealed, except when it is asked for the leader (both servers). */
async function lookAtPending(peer: Peer, type: string, options: CallOptions): Promise<Look> {
  try {
    return { kind: 'open', type, pending: true, leads: (await peer.leader(options)).isSelf };
  } catch (error) {
    if (isQuorateError(error, 'sealed')) return { kind: 'failed', type };
    throw error;
  }
}

/** One look at each peer of the cluster. */
export async function lookAtAll(
  run: Pick<Run, 'signal' | 'cluster'>,
): Promise<readonly { readonly peer: Peer; readonly look: Look }[]> {
  return Promise.all(run.cluster.peers.map(async (peer) => ({ peer, look: await lookAt(run, peer) })));
}

/**
 * Whether the peer runs, is open, and has the new seal in its configuration. Where both seals are of one type no server
 * says which it has: it is over when it was seen shut with the migration pending, and then open. Shut alone is not enough:
 * before the shares were given somebody may have put the old configuration back, with which it opens by itself.
 */
export function isOver(
  run: Pick<Run, 'events'>,
  { name }: Pick<Peer, 'name'>,
  look: Look,
  { from, to }: Seals,
): boolean {
  if (look.kind !== 'open' || look.type !== to) return false;
  if (from !== to) return true;
  const stages = checksOf(run.events, STAGE).filter(({ facts }) => facts?.['peer'] === name);
  const shut = stages.findIndex(
    ({ facts }) => facts?.['actual state'] === 'sealed' && facts['actual migration'] === true,
  );
  return shut >= 0 && stages.slice(shut).some(({ facts }) => facts?.['actual state'] === 'open');
}

/** Whether the peer says that the cluster's keys are under the new seal; where both are of one type, a leader that is over. */
export function isMigrated(run: Pick<Run, 'events'>, peer: Peer, look: Look, seals: Seals): boolean {
  if (look.kind !== 'open' || look.type !== seals.to || look.pending) return false;
  return seals.from !== seals.to || (look.leads && isOver(run, peer, look, seals));
}

/** In words, for people and the record. */
export function describeLook(look: Look): string {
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
