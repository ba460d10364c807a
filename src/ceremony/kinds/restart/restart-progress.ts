import type { Peer, SealStatus } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { findRecordedChecks } from '../../../record/events.ts';

/* The checks by which a resumed restart knows how far it got. */

const STOPPING_CHECK = 'stopping';
const RESTARTED_CHECK = 'restarted';

/** A peer's status before its first restart. Fields that it did not report are empty. */
export interface PreRestartState {
  readonly version: string;
  readonly seal: string;
  readonly clusterId: string;
}

type Recorded = Pick<CeremonyContext, 'events'>;

export const hasRestartBegun = ({ events }: Recorded): boolean => findRecordedChecks(events, STOPPING_CHECK).length > 0;

export const isPeerRestarted = ({ events }: Recorded, { name }: Peer): boolean =>
  findRecordedChecks(events, RESTARTED_CHECK).some(({ facts }) => facts?.['peer'] === name);

/** Returns undefined until the ceremony has asked for the peer's restart. */
export function readPreRestartState({ events }: Recorded, { name }: Peer): PreRestartState | undefined {
  const facts = findRecordedChecks(events, STOPPING_CHECK).find((check) => check.facts?.['peer'] === name)?.facts;
  if (facts === undefined) return undefined;
  return { version: String(facts['version']), seal: String(facts['seal']), clusterId: String(facts['cluster id']) };
}

export async function recordPeerStopping(
  run: CeremonyContext,
  { name }: Peer,
  seal: SealStatus | undefined,
): Promise<PreRestartState> {
  const baseline = { version: seal?.version ?? '', seal: seal?.type ?? '', clusterId: seal?.clusterId ?? '' };
  await run.record({
    event: 'check',
    code: STOPPING_CHECK,
    ok: true,
    finding: `${name} is the next peer to be restarted`,
    facts: { 'peer': name, 'version': baseline.version, 'seal': baseline.seal, 'cluster id': baseline.clusterId },
  });
  return baseline;
}

export async function recordPeerRestarted(
  run: CeremonyContext,
  { name }: Peer,
  version: string,
  index?: number,
): Promise<void> {
  const running = version === '' ? '' : ` with version ${version}`;
  const caughtUp = index === undefined ? '' : `, and has applied Raft index ${index}`;
  const finding = `${name} is back${running}, unsealed${caughtUp}`;
  const facts = { peer: name, version, index: index ?? null };
  await run.record({ event: 'check', code: RESTARTED_CHECK, ok: true, finding, facts });
  run.people.say(`  ${finding}`);
}
