import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/peer.ts';
import type { Run, Step } from '../../kind.ts';
import { activePeer } from '../../leadership.ts';
import { surveyCluster, surveyPeer } from '../../survey.ts';
import { askUntil } from '../../by-hand.ts';
import { INIT_TIMEOUT } from '../init/initialise.ts';
import { appliesSnapshot } from './applied.ts';
import type { RecoverScript } from './script.ts';
import {
  chosenPeer,
  oldRoster,
  recordRestored,
  restored,
  snapshotSource,
  type FailedRotation,
  failedRotation,
} from './source.ts';
import { type Throwaway, throwawaySize } from './throwaway.ts';
import { haveDone, note } from '../../acts.ts';

const FORCE = 'sys/storage/raft/snapshot-force';
const ASIDE = 'where the old data folders are';

/** How often a snapshot is sent to a peer that took it and then did not apply it. */
const TRIES = 3;
/** Of the listener, in OpenBao and HashiCorp Vault: 30 s. Whoever is cut off may not read why. */
const NEAR_READ_TIMEOUT = 25_000;

/** People lay the old data aside and start one peer with none; quorate sees that it is so. */
export function emptyStep(script: RecoverScript): Step {
  return {
    id: 'empty',
    title: 'all peers are stopped, their data is set aside, and one starts with an empty data folder',
    who: 'administrator',
    done: async (run) => {
      if (restored(run)) return true;
      return (await whyNotEmpty(run, chosenPeer(run, script), await failedRotation(run, script))) === undefined;
    },
    async run(run) {
      const peer = chosenPeer(run, script);
      const rotation = await failedRotation(run, script);
      if (!run.events.some((one) => one.event === 'people' && Object.hasOwn(one.fields, ASIDE))) {
        const say =
          'Stop the servers of ALL peers. Move each data folder aside, and delete none of them: they are the only ' +
          'copy of what was written since the snapshot.';
        await haveDone(run, say, { fields: [ASIDE], task: { action: 'set-data-aside' } });
      }
      await askUntil(run, {
        say:
          `Start the server of ${peer.name}, and no other, with a new empty data folder. In the listener of its ` +
          `configuration, set http_read_timeout = "1h": by default, an upload of more than 30 s is cut off, and the ` +
          `snapshot has ${sizeOf(rotation)}.`,
        task: { action: 'start-empty', peer: peer.name },
        why: () => whyNotEmpty(run, peer, rotation),
      });
      await run.record({
        event: 'check',
        code: 'empty',
        ok: true,
        finding: `${peer.name} is not initialised; no other peer answers`,
      });
    },
  };
}

function sizeOf({ size }: FailedRotation): string {
  return size < 1e6 ? 'less than 1 MB' : `${Math.round(size / 1e6)} MB`;
}

/** What is still in the way of an empty cluster of one peer. */
async function whyNotEmpty(run: Run, peer: Peer, { opensItself }: FailedRotation): Promise<string | undefined> {
  const surveys = await surveyCluster(run, 5000);
  const others = surveys.filter((one) => one.peer !== peer && one.state !== 'unreachable');
  if (others.length > 0) return `${others.map((one) => one.peer.name).join(', ')} still answers`;
  const own = surveys.find((one) => one.peer === peer);
  if (own?.state === 'uninitialised') {
    const wanted = opensItself ? 'one that opens it' : 'shamir';
    return (own.seal?.type !== 'shamir') === opensItself
      ? undefined
      : `${peer.name} has another seal than the snapshot's (${wanted})`;
  }
  return own?.state === 'unreachable'
    ? `${peer.name} does not answer`
    : `${peer.name} is initialised (${own?.state ?? 'unknown'}): its data folder was not empty`;
}

/** A cluster that lives for some seconds, so that it can be told to become the old one. */
export function initialiseStep(script: RecoverScript, throwaway: Throwaway): Step {
  return {
    id: 'initialise',
    title: 'the empty peer is initialised with a share that nobody sees and that opens nothing afterwards',
    who: 'administrator',
    done: restored,
    async run(run) {
      const peer = chosenPeer(run, script);
      const rotation = await failedRotation(run, script);
      const { opensItself } = rotation;
      const size = throwawaySize(opensItself ? undefined : await oldRoster(run, script, rotation));
      const request = { shares: size, threshold: size, recovery: opensItself };
      const reply = await peer.initialise(request, { timeout: INIT_TIMEOUT });
      try {
        await run.record({
          event: 'request',
          peer: peer.name,
          request: 'PUT sys/init',
          expected: { status: 200, shares: size },
          actual: { status: 200, shares: reply.shares.length },
        });
        if (reply.shares.length !== size || reply.rootToken.length === 0) {
          throw new QuorateError('server-response', `${peer.name} answered the init in an unknown shape`, {
            hint: 'Nothing is lost: resume, and give it an empty data folder again.',
          });
        }
        const shares = opensItself ? [] : reply.shares;
        for (const share of shares) await peer.unseal(share);
        await activePeer({ cluster: { name: run.cluster.name, peers: [peer] }, signal: run.signal });
        const { clusterId = '' } = await peer.sealStatus({ signal: run.signal });
        throwaway.close();
        throwaway.held = {
          session: peer.session(reply.rootToken),
          shares: shares.map((share) => share.clone()),
          clusterId,
        };
      } finally {
        for (const secret of [reply.raw, reply.rootToken, ...reply.shares]) secret.wipe();
      }
    },
  };
}

/** The snapshot replaces everything that the peer holds, its seal too. */
export function restoreStep(script: RecoverScript, throwaway: Throwaway): Step {
  return {
    id: 'restore',
    title: 'the snapshot is forced into the peer; data, tokens and the old shares come back',
    who: 'administrator',
    done: restored,
    async run(run) {
      const { held } = throwaway;
      if (held === undefined) throw new QuorateError('bug', 'a snapshot without a peer to restore it into');
      try {
        const peer = chosenPeer(run, script);
        const rotation = await failedRotation(run, script);
        for (let tries = 1; ; tries += 1) {
          await send(run, peer, rotation, held);
          const title = `waiting until ${peer.name} has applied the snapshot: do not restart it yet`;
          if (await run.people.progress(title, () => appliesSnapshot(run, peer, held))) break;
          const finding = `${peer.name} took the snapshot, and did not apply it: it was restarted too early, or its log says why`;
          await note(run, finding);
          if (tries === TRIES) {
            throw new QuorateError('not-ready', `${peer.name} has not applied the snapshot`, {
              hint: `See its log: is its disk full? Then resume, which begins again with an empty data folder.`,
            });
          }
          await activePeer({ cluster: { name: run.cluster.name, peers: [peer] }, signal: run.signal });
        }
        await recordRestored(run, true, `${peer.name} has applied the snapshot of ${rotation.taken}`);
      } finally {
        throwaway.close();
      }
    },
  };
}

async function send(
  run: Run,
  peer: Peer,
  rotation: FailedRotation,
  { session }: NonNullable<Throwaway['held']>,
): Promise<void> {
  const source = await snapshotSource(rotation.path);
  const start = Date.now();
  const sent = await run.people.progress(`sending the snapshot to ${peer.name}`, () =>
    session.upload(FORCE, source, { signal: run.signal }).catch(async (error: unknown) => {
      throw await notTaken(run, peer, error, Date.now() - start);
    }),
  );
  await run.record({
    event: 'request',
    peer: peer.name,
    request: `POST ${FORCE}`,
    expected: { digest: rotation.digest },
    actual: { digest: `sha256:${sent.sha256}`, size: sent.size },
  });
  if (`sha256:${sent.sha256}` === rotation.digest) return;
  throw new QuorateError('record-invalid', 'the snapshot changed between its check and its upload', {
    hint: `What ${peer.name} holds now is worth nothing. Find the right file and resume with an empty data folder.`,
  });
}

/** Whatever the server made of it: nothing that anybody needs is on that peer. */
async function notTaken(run: Run, peer: Peer, error: unknown, lasted: number): Promise<unknown> {
  if (!isQuorateError(error) || error.code === 'cancelled' || error.code === 'bug') return error;
  const { state } = await surveyPeer(peer, { signal: run.signal });
  const again = `resume the ceremony, which begins again with an empty data folder on ${peer.name}.`;
  return new QuorateError(error.code, `${error.message}; the peer is ${state}`.slice(0, 390), {
    hint: wasCutOff(error, lasted)
      ? `Its listener ends a request after http_read_timeout, 30s by default, and the upload took longer. Set http_read_timeout = "1h" in the listener of ${peer.name}, and ${again}`
      : `Nothing is lost: ${again}`,
  });
}

/** Whether the listener's `http_read_timeout` ended an upload that failed after `lasted` milliseconds. */
export function wasCutOff({ code, message }: QuorateError, lasted: number): boolean {
  // As OpenBao 2.7.2 and HashiCorp Vault 1.14.0 say it; where the connection breaks first, nobody reads that.
  if (/i\/o timeout|failed to read request body/.test(message)) return true;
  return code === 'server-unreachable' && lasted > NEAR_READ_TIMEOUT;
}
