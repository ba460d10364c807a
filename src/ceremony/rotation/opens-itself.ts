import { QuorateError } from '../../core/errors.ts';
import type { Peer } from '../../vault/peer.ts';
import type { Run } from '../kind.ts';
import { restartByHand } from '../by-hand.ts';
import { describeState, isOpen, type PeerSurvey, surveyPeer } from '../survey.ts';
import { wayBack } from './find-live.ts';
import { areOpen, reopen } from './reopen.ts';
import { pollUntil } from '../../core/retry.ts';

const OPENS_WITHIN = 60_000;
/** Three tries of the server, which makes one every 5 s (OpenBao 2.7.2). */
const STAYS_SHUT = 15_000;
const POLL = 1000;

/**
 * Has people restart a peer whose seal opens it, and waits until it has.
 * @throws QuorateError `not-ready` when it was not restarted, or stays sealed.
 */
export async function restartToOpen(run: Run, peer: Peer, command?: string): Promise<void> {
  await restartByHand(run, peer, `Restart the server of ${peer.name}, and no other.`, { command });
  const { signal } = run;
  const look = (): Promise<PeerSurvey> => surveyPeer(peer, { signal, timeout: 5000 });
  const survey = await pollUntil(look, isOpen, { timeoutMs: OPENS_WITHIN, intervalMs: POLL, signal });
  if (isOpen(survey)) return;
  throw new QuorateError('not-ready', `${peer.name} did not auto-unseal after the restart: ${describeState(survey)}`, {
    hint: `Do not restart or seal another peer. Check the log of ${peer.name} and that its HSM or key service responds, then resume.`,
  });
}

/**
 * After a crash of so many peers that none leads, while it is unknown whether the last call took effect: people start
 * what is down, and the seal opens it, unless the root key was only partly written.
 * @returns whether enough have opened; false where enough were open all the time.
 * @throws QuorateError `outcome-unknown` when the peers stay sealed, `not-ready` when nobody starts them.
 */
export async function haveOpened(run: Run): Promise<boolean> {
  if (await areOpen(run, 'a majority')) return false;
  await reopen(run, [], 'a majority');
  const polling = { timeoutMs: STAYS_SHUT, intervalMs: POLL, signal: run.signal };
  if (await pollUntil(() => areOpen(run, 'a majority'), Boolean, polling)) return true;
  throw staysShut(run);
}

/** A seal that does not answer looks the same from outside; only the server's log tells them apart. */
function staysShut(run: Run): QuorateError {
  return new QuorateError('outcome-unknown', `the peers of ${run.cluster.name} are running, but do not auto-unseal`, {
    hint: `Check their logs. If the seal (HSM, key service) did not respond, fix it, restart the peers and resume. If the logs say "invalid key", the root key was only partly written: stop all peers. ${wayBack(run, 'the old root key')}`,
  });
}
