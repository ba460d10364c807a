import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected, isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Peer, PeerSession } from '../../../vault/cluster/peer.ts';
import { promptUntilManualStepVerified } from '../../cluster/manual-restart.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import {
  isPeerUnsealed,
  type PeerStatus,
  tryFetchSealStatus,
  fetchClusterStatus,
  fetchPeerStatus,
} from '../../cluster/peer-status.ts';

/** Vault seals only the active node, so an election follows each. With Raft's default timing one takes up to 10 s. */
const ELECTION_MS = 30_000;
/** OpenBao needs no election. */
const RETRY_MS = 15_000;
const POLL_INTERVAL_MS = 500;
/**
 * One that has stopped leading since it started now and then never answers a seal, nor anything after it (OpenBao 2.7.2).
 * The others must not stay open for it.
 */
const REQUEST_TIMEOUT_MS = 10_000;

/** Logins on all peers, made while a leader is there that can make them. */
export async function logInToAllPeers(run: CeremonyContext): Promise<ReadonlyMap<Peer, PeerSession>> {
  const sessions = new Map<Peer, PeerSession>();
  for (const { peer } of (await surveySeals(run)).filter(isPeerUnsealed)) {
    try {
      sessions.set(peer, await run.login(peer));
    } catch (error) {
      rethrowUnexpected(error);
      run.people.say(`${peer.name}: ${error.message}`);
    }
  }
  return sessions;
}

/**
 * Standbys first, the leader last: no election comes in between (OpenBao 2.7.2 seals standbys). A standby of Vault
 * refuses (`vault cannot seal when in standby mode`): it is tried again when it leads, or stopped by hand where too few
 * peers are left to elect it.
 */
export async function sealAllPeers(run: CeremonyContext, sessions: ReadonlyMap<Peer, PeerSession>): Promise<void> {
  let [openBefore, sealedOneAt] = [Infinity, Date.now()];
  const why = new Map<string, string>();
  for (;;) {
    const surveys = await surveySeals(run);
    const open = surveys.filter(isPeerUnsealed);
    const standbysFirst = open.toSorted((a, b) => Number(a.state === 'active') - Number(b.state === 'active'));
    for (const { peer } of standbysFirst) {
      const session = sessions.get(peer);
      const refusal = session === undefined ? 'could not log in to this peer' : await sealPeer(run, session);
      if (refusal !== undefined) why.set(peer.name, refusal);
    }
    const after = await surveySeals(run);
    const left = after.filter(isPeerUnsealed);
    if (left.length === 0) {
      await recordPeers(
        run,
        after.map(({ peer, state }) => ({ peer: peer.name, state })),
      );
      return;
    }
    if (left.length < openBefore) [openBefore, sealedOneAt] = [left.length, Date.now()];
    const reasons = left.map(({ peer }) => ({
      peer: peer.name,
      why: why.get(peer.name) ?? 'accepted the seal request, but is still unsealed',
    }));
    const isVault = left.every(({ seal }) => seal?.flavour === 'vault');
    const isLate = Date.now() - sealedOneAt > (isVault ? ELECTION_MS : RETRY_MS);
    if (
      isVault &&
      left.every(({ state }) => state === 'standby') &&
      (isLate || left.length <= countStandbysThatCannotBeSealed(after))
    ) {
      await stopByHand(run, left).catch((error: unknown) => {
        throw isQuorateError(error, 'terminal-needed') ? stillUnsealedError(reasons) : error;
      });
    } else if (isLate) {
      throw stillUnsealedError(reasons);
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}

/** During an election a peer may answer its health or its leader with an error. Its seal status still tells that it is unsealed. */
async function surveySeals(run: CeremonyContext): Promise<readonly PeerStatus[]> {
  const surveys = await fetchClusterStatus(run, REQUEST_TIMEOUT_MS);
  return Promise.all(
    surveys.map(async (survey): Promise<PeerStatus> => {
      if (survey.fault?.code !== 'server-error') return survey;
      const seal = await tryFetchSealStatus(survey.peer, { signal: run.signal, timeout: REQUEST_TIMEOUT_MS });
      return seal === undefined ? survey : { peer: survey.peer, seal, state: seal.sealed ? 'sealed' : 'standby' };
    }),
  );
}

/** How many peers no call can seal: on Vault with Raft, the standbys that are left when the majority is sealed. */
export function countStandbysThatCannotBeSealed(surveys: readonly PeerStatus[]): number {
  const isVaultOnRaft = surveys.some(({ seal }) => seal?.flavour === 'vault' && seal.storageType === 'raft');
  return isVaultOnRaft ? Math.floor(surveys.length / 2) : 0;
}

async function stopByHand(run: CeremonyContext, standbys: readonly PeerStatus[]): Promise<void> {
  for (const { peer, seal } of standbys) {
    // A restart would unseal it again.
    const action = seal?.recoverySeal === true ? 'stop' : 'restart';
    await promptUntilManualStepVerified(run, {
      say: `${action === 'stop' ? 'Stop' : 'Restart'} the server of ${peer.name}, because Vault cannot seal a standby and too few peers are left to elect it.`,
      task: { action, peer: peer.name },
      why: async () =>
        isPeerUnsealed(await fetchPeerStatus(peer, { signal: run.signal }))
          ? `${peer.name} is still unsealed`
          : undefined,
    });
  }
}

/** @returns why the peer did not, or undefined; a lost reply is settled by what the peer says of itself afterwards. */
async function sealPeer(run: CeremonyContext, session: PeerSession): Promise<string | undefined> {
  const { peer } = session;
  try {
    const options = { timeout: REQUEST_TIMEOUT_MS };
    const { status, errors } = await session.inNamespace('').request('POST', peer.sealPath, {}, options);
    if (status === 204 || status === 200) {
      await run.record({ event: 'write', peer: peer.name, request: `POST ${peer.sealPath}`, fields: [], status });
      return undefined;
    }
    return `${status}${errors.length === 0 ? '' : ` ${errors.join('; ')}`}`;
  } catch (error) {
    rethrowUnexpected(error);
    return error.code === 'sealed' ? undefined : error.message;
  }
}

async function recordPeers(run: CeremonyContext, peers: readonly { peer: string; state: string }[]): Promise<void> {
  const mute = peers.filter(({ state }) => state === 'unreachable');
  await run.record({
    event: 'check',
    code: 'sealed',
    ok: mute.length === 0,
    finding: peers
      .map(({ peer, state }) => `${peer}: ${state}`)
      .join(', ')
      .slice(0, 390),
  });
  if (mute.length === 0) return;
  const names = mute.map(({ peer }) => peer).join(', ');
  run.people.say(`${names}: unreachable, and may still be unsealed. Stop the server process.`);
}

/** A full audit disk blocks sealing too (OpenBao 2.7.2: 500 `failed to audit request`): then only ending it helps. */
function stillUnsealedError(left: readonly { readonly peer: string; readonly why: string }[]): QuorateError {
  const named = left.map(({ peer, why }) => `${peer} (${why})`).join('; ');
  return new QuorateError('not-ready', `not sealed: ${named}`.slice(0, 390), {
    hint:
      'In an emergency, stop the server process on that machine (systemctl stop, or kill -9). It is sealed when it ' +
      'starts again; with auto-unseal, leave it stopped. The API cannot seal a server that cannot write its audit log, or a HashiCorp Vault standby.',
  });
}
