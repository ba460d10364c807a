import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import type { Kind, Run, Step } from '../kind.ts';
import { onLeader } from '../leadership.ts';
import { freeingOnError, unlockStep } from '../lock-steps.ts';
import { shareDrill } from '../rotation/drill.ts';
import { RotationOperation, type RotationPurpose } from '../rotation/operation.ts';
import { purposeOf, rotationPreflight } from '../rotation/preflight.ts';
import { presentShares } from '../quorum/share-set.ts';
import { checksOf } from '../record/events.ts';
import { openStep } from '../rotation/steps.ts';
import { keepRoster } from '../roster/keep.ts';
import { withProved } from '../roster/roster.ts';
import { COMMON, participantFaults } from '../script.ts';
import { surveyCluster } from '../survey.ts';
import { apiCall } from '../../vault/api/commands.ts';
import { payloadOf } from '../../vault/responses.ts';

const drillScript = v.strictObject({ ceremony: v.literal('drill'), ...COMMON });

type DrillScript = v.InferOutput<typeof drillScript>;

/** Proves that the custodians who are there can open the cluster, and changes nothing on it. */
export const drill: Kind<DrillScript> = {
  name: 'drill',
  schema: drillScript,
  faults: (script) => participantFaults(script),
  preflight: (_script, run) => rotationPreflight(run, { takesEffect: false }),
  remoteNeeds: (_script, seal) => ({
    usesRoster: true,
    operation: seal?.recoverySeal === true ? 'rotate-recovery-key' : 'rotate-root-key',
  }),
  steps: () => [...[openStep(), drillStep(), rosterStep()].map((step) => freeingOnError(step)), unlockStep],
};

const PROVED = 'drill';

function proved(run: Run): readonly string[] | undefined {
  const found = checksOf(run.events, PROVED).findLast(({ ok }) => ok);
  if (found === undefined) return undefined;
  return String(found.facts?.['givers'] ?? '')
    .split(', ')
    .filter((name) => name !== '');
}

function drillStep(): Step {
  return {
    id: 'drill',
    title: 'custodians submit their shares; the servers verify and then discard them',
    who: 'custodians',
    done: (run) => proved(run) !== undefined,
    async run(run) {
      const purpose = purposeOf(await surveyCluster(run));
      const before = await shape(run, purpose);
      const { givers } = await shareDrill(run, purpose, presentShares(run, 'the shares'));
      const after = await shape(run, purpose);
      if (before !== after) {
        throw new QuorateError('server-response', "the cluster's key state changed during the drill", {
          hint: `Before: ${before}. After: ${after}. Check which other operation ran at the same time.`,
        });
      }
      await run.record({
        event: 'check',
        code: PROVED,
        ok: true,
        finding: `these custodians' shares are valid: ${givers.join(', ')}`.slice(0, 390),
        facts: { givers: givers.join(', ').slice(0, 390), unchanged: after },
      });
    },
  };
}

/** What a drill must not change, in words. */
async function shape(run: Run, purpose: RotationPurpose): Promise<string> {
  return onLeader(run, async (leadership) => {
    const { required, started } = await (await RotationOperation.on(leadership.session, purpose)).status();
    const { shares, threshold } = await leadership.peer.sealStatus({ signal: run.signal });
    const reply = await leadership.session.request(...apiCall('readKeyStatus'), undefined, { signal: run.signal });
    const { term } = payloadOf(reply);
    return (
      `${threshold} of ${shares} shares, ${required} required, ` +
      `${started ? 'a rotation' : 'no rotation'} in progress, keyring term ${typeof term === 'number' ? term.toString() : 'not readable'}`
    );
  });
}

function rosterStep(): Step {
  return {
    id: 'roster',
    title: 'update the roster with the verified shares',
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'roster'),
    async run(run) {
      const { roster } = run;
      if (roster === undefined) {
        await run.record({ event: 'note', text: 'this cluster has no roster' });
        return;
      }
      await keepRoster(run, withProved(roster, proved(run) ?? [], run.tools.now()));
    },
  };
}
