import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { blocksOf, parseHcl } from '../../core/documents/hcl.ts';
import type { Kind, Step } from '../kind.ts';
import { freeingOnError, holdsLock, unlockStep } from '../lock-steps.ts';
import { withActive } from '../leadership.ts';
import { keepRoster } from '../roster/keep.ts';
import { waitUntilApplied } from '../rotation/applied.ts';
import { rotationPreflight } from '../rotation/preflight.ts';
import { openStep } from '../rotation/steps.ts';
import { sweep } from '../rotation/sweep.ts';
import { participantFaults } from '../script.ts';
import { assertOneCluster } from '../unseal/identity.ts';
import { type MigrateSealScript, migrateSealScript, SHAMIR, sharesOf } from './migrate-seal/script.ts';
import { NOT_REMOTE } from './migrate-seal/bring-over.ts';
import { finalStep, isUnderWay, restStep, snapshotStep, standbysStep, stepDownStep } from './migrate-seal/steps.ts';
import { NEW_SEAL, trySeal, trySealFaults, untriedSealWarning } from './migrate-seal/try-seal.ts';
import { failed, type Finding, notice } from '../findings.ts';
import { surveyCluster } from '../survey.ts';
import { note } from '../acts.ts';
import { endpointPath } from '../../vault/api/commands.ts';
import { isOlderThan } from '../../vault/flavour.ts';

/**
 * Puts the cluster's keys under another seal, peer by peer, while it serves: Shamir to an auto-unseal seal, back, or
 * from one of these to another. What opened it before authorises it: unseal shares become recovery shares, or back.
 */
export const migrateSeal: Kind<MigrateSealScript> = {
  name: 'migrate-seal',
  schema: migrateSealScript,

  faults(script) {
    const { from, to } = script;
    const faults = [...participantFaults(script)];
    if (from === SHAMIR && to === SHAMIR)
      faults.push('from and to are both shamir: to issue new shares, use rotate-root-key');
    if (to === SHAMIR && script.stanza !== undefined)
      faults.push('stanza: a Shamir seal has no stanza; remove this setting');
    if (from === SHAMIR && script['old-stanza'] !== undefined)
      faults.push('old-stanza: a Shamir seal has no stanza; remove this setting');
    const inStanza = to === SHAMIR ? [] : stanzaFaults('stanza', to, script.stanza);
    faults.push(
      ...(inStanza.length > 0 || (to === SHAMIR && script.stanza !== undefined) ? inStanza : trySealFaults(script)),
    );
    if (from !== SHAMIR) faults.push(...stanzaFaults('old-stanza', from, script['old-stanza']));
    if (script.namespace !== undefined)
      faults.push('namespace: not supported, because a seal migration applies to the whole cluster');
    return faults;
  },

  async preflight(script, run) {
    if (run.remote !== undefined) return [together()];
    const surveys = await surveyCluster(run);
    const tooOld = surveys.find(({ seal }) => seal?.flavour === 'vault' && isOlderThan(seal.version, '1.15'));
    if (tooOld?.seal !== undefined) return [unseen(tooOld.seal.version)];
    const warning = untriedSealWarning(script);
    return [
      ...(warning === undefined ? await trySeal(script, run) : [notice(NEW_SEAL, warning)]),
      ...(await rotationPreflight(run, {
        purpose: script.from === SHAMIR ? 'rotate-root-key' : 'rotate-recovery-key',
        takesEffect: false,
        also: [
          [endpointPath('downloadSnapshot'), 'read'],
          [endpointPath('stepDownLeader'), 'update', 'sudo'],
        ],
      })),
      ...surveys.flatMap(({ peer, seal }): Finding[] =>
        seal === undefined || seal.type === script.from
          ? []
          : [
              failed(
                'seal-type',
                `${peer.name} has the seal type ${seal.type}, but the script has from: ${script.from}`,
                'If a ceremony has already begun this migration, resume it. Otherwise correct the script.',
              ),
            ],
      ),
    ];
  },

  steps: (script): readonly Step[] => [
    ...[
      // The lock stays, as anything that is kept in the cluster does, while its seal is changed.
      { ...openStep(), done: isUnderWay },
      snapshotStep(script),
      standbysStep(script),
      stepDownStep(script),
      restStep(script),
      finalStep(script),
      retireStep(script),
    ].map((step) => freeingOnError(step, (run) => !isUnderWay(run))),
    unlockStep,
  ],
};

function stanzaFaults(key: string, type: string, text = `seal "${type}" {}`): readonly string[] {
  try {
    const seals = blocksOf(parseHcl(text, key), 'seal', 1).map(({ labels }) => labels[0]);
    return seals.includes(type) ? [] : [`${key}: contains no seal "${type}" block`];
  } catch (error) {
    if (!isQuorateError(error, 'document-invalid')) throw error;
    return [error.message];
  }
}

function together(): Finding {
  return {
    code: 'apart',
    severity: 'error',
    message: NOT_REMOTE,
    fix: 'Omit --remote, and have a threshold of custodians enter their shares at the administrator’s terminal.',
    error: 'usage',
  };
}

/** Vault 1.14.0 reports the old seal's type throughout a migration, so that no stage of it can be checked. */
function unseen(version: string): Finding {
  return {
    code: 'flavour',
    severity: 'error',
    message: `HashiCorp Vault ${version} does not report the new seal during a migration`,
    fix: "Upgrade Vault, or migrate the seal manually, following HashiCorp's documentation.",
    error: 'server-unsupported',
  };
}

function retireStep(script: MigrateSealScript): Step {
  const shares = sharesOf(script.to);
  return {
    id: 'retire',
    title: `verify that existing data is readable and the peers form one cluster; mark the roster as ${shares} shares`,
    who: 'administrator',
    done: (run) => run.events.some(({ event }) => event === 'roster'),
    async run(run) {
      await waitUntilApplied(run, true);
      await sweep(run);
      await assertOneCluster(run, run.cluster.peers, run.roster?.['cluster-id']);
      // The lock was written under the old seal.
      if (!(await withActive(run, (session) => holdsLock(run, session)))) {
        throw new QuorateError(
          'server-response',
          'the ceremony lock taken before the migration is no longer held by this ceremony',
          {
            hint: 'Another ceremony took it over, or this is not the migrated cluster. Compare its data with the snapshot.',
          },
        );
      }
      await run.record({
        event: 'check',
        code: 'data',
        ok: true,
        finding: 'data written under the old seal is readable',
      });
      for (const text of notes(script)) await note(run, text);
      const { roster } = run;
      if (roster === undefined) return;
      await keepRoster(run, { ...roster, seal: script.to === SHAMIR ? 'shamir' : 'recovery' });
    },
  };
}

function notes({ from, to }: MigrateSealScript): readonly string[] {
  const snapshot = `This snapshot and all older ones need ${from === SHAMIR ? 'the shares and a Shamir seal' : `the old seal's key (${from})`}: keep that as long as you keep the snapshots.`;
  if (to === SHAMIR)
    return ['The shares are now unseal key shares: a restarted peer stays sealed until they are submitted.', snapshot];
  return [
    `The shares are now recovery key shares. They authorise operations but cannot decrypt the root key: without the seal's key (${to}) the cluster stays sealed. Keep a second key, or a backup if the key allows one.`,
    snapshot,
  ];
}
