import type { Kind, PreflightRun, Step } from '../kind.ts';
import type { ScriptKeys } from '../keys.ts';
import { freeingOnError, lockStep, unlockStep } from '../lock-steps.ts';
import { clocksAgree, reachable, sameVersion, withinPolicy } from '../preflight.ts';
import { participantFaults, sizeFaults } from '../script.ts';
import { type PeerSurvey, surveyPeers } from '../survey.ts';
import { type InitScript, initScript } from './init/script.ts';
import { initialiseStep } from './init/initialise.ts';
import { innerWritesStep, namespaceFaults, namespaceLock } from './init/namespace.ts';
import { proveStep } from './init/prove.ts';
import { remoteFaults, warnOfMissingTickets } from './init/remote.ts';
import { rosterStep } from './init/roster.ts';
import { KnownPassword } from './init/login-session.ts';
import { RootAccess } from './init/root-access.ts';
import { auditStep, revokeStep, wayBackStep, writesStep } from './init/first-use.ts';
import { unsealStep } from './init/unseal.ts';
import { failed, type Finding, passed } from '../findings.ts';

/** Either everybody has a key, or the script says in so many words that nobody has. */
function keyFaults(script: InitScript): string[] {
  const keyless = script.custodians.filter(({ pgp }) => pgp === undefined).map(({ name }) => name);
  if (script['insecure-plain-shares']) {
    const keyed = keyless.length < script.custodians.length || script['root-token'] !== undefined;
    return keyed ? ['insecure-plain-shares cannot be combined with OpenPGP keys; remove the setting or the keys'] : [];
  }
  return [
    ...keyless.map((name) => `${name} has no OpenPGP key, so their share would leave the server in plaintext`),
    ...(script['root-token'] === undefined && script.namespace === undefined ? ['root-token has no OpenPGP key'] : []),
  ];
}

/** What is certain to stop the ceremony at its end is said before anybody acts. */
function hasWayBack(script: InitScript): Finding[] {
  if (script['ceremony-login'] !== undefined || script.namespace !== undefined) return [];
  return [
    failed(
      'way-back',
      'the script has no ceremony-login, so the ceremony would stop before revoking the root token',
      'Generate a script that has one with `quorate ceremony new init`.',
    ),
  ];
}

/**
 * A server that lost its disk looks like a new one. Where a roster says that the cluster had keys, those that do not
 * answer may still have its data, and an init would make a second cluster beside it.
 */
function mayHaveData(script: InitScript, surveys: readonly PeerSurvey[], { roster }: PreflightRun): Finding[] {
  const silent = surveys.filter(({ state }) => state === 'unreachable').map(({ peer }) => peer.name);
  if (roster === undefined || script.namespace !== undefined || silent.length === 0) return [];
  return [
    failed(
      'uninitialised',
      `the roster shows that this cluster was already initialised, and ${silent.join(', ')} may still have its data`,
      'Start and unseal those peers, so that empty servers join them. For a new cluster, remove the old roster from quorate.yaml.',
    ),
  ];
}

/** OpenBao reads its audit devices from its configuration, where they cannot be seen before it is initialised. */
function hasAudit(script: InitScript, surveys: readonly PeerSurvey[]): Finding[] {
  if (script.audit === 'none' || !surveys.some(({ seal }) => seal?.flavour === 'vault')) return [];
  if (script['first-writes'].some(({ path }) => path.startsWith('sys/audit/'))) return [];
  return [
    failed(
      'audit',
      'the script enables no audit device, and HashiCorp Vault has none by default',
      'Add to first-writes: { path: sys/audit/file, data: { type: file, options: { file_path: /var/log/vault/audit.log } } }',
    ),
  ];
}

/**
 * After a restart OpenBao 2.7.2 cannot unseal a namespace again in which another one has a seal of its own: it reads the
 * inner one's mounts with the outer one's key. Both are lost then.
 */
async function nestedSeals(script: InitScript, signal: AbortSignal, enter: PreflightRun['enter']): Promise<Finding[]> {
  const parents = (script.namespace ?? '').split('/').slice(0, -1);
  for (const depth of parents.keys()) {
    const parent = parents.slice(0, depth + 1).join('/');
    const { cluster } = (await enter?.(parent)) ?? {};
    const surveys = await surveyPeers(cluster?.peers ?? [], { signal });
    if (!surveys.some(({ seal }) => seal?.initialised === true)) continue;
    return [
      failed(
        'nested-seals',
        `the parent namespace ${parent} has its own seal: with nested seals, OpenBao 2.7.2 cannot unseal it after a restart`,
        'Create the namespace under a parent that is not sealable.',
      ),
    ];
  }
  return [];
}

/**
 * Takes an empty cluster to an unsealed one whose shares all custodians can read, with a way back in and no root token.
 * Everything that can fail for a reason known beforehand fails in `preflight`, while starting over costs nothing.
 */
export const init: Kind<InitScript> = {
  name: 'init',
  schema: initScript,

  faults: (script) => [
    ...participantFaults(script, script.custodians),
    ...sizeFaults(script),
    ...keyFaults(script),
    ...namespaceFaults(script),
    ...remoteFaults(script),
  ],

  async preflight(script, run) {
    const { cluster, policy, signal, enter } = run;
    const surveys = await surveyPeers(cluster.peers, { signal });
    const used = surveys.filter(({ state }) => state !== 'uninitialised' && state !== 'unreachable');
    const unasked = mayHaveData(script, surveys, run);
    const seals = new Set(surveys.flatMap(({ seal }) => (seal === undefined ? [] : [seal.type])));
    return [
      ...reachable(surveys),
      ...used.map(({ peer, state }) =>
        failed(
          'uninitialised',
          peer.namespace === ''
            ? `${peer.name} is already initialised (${state})`
            : `the namespace ${peer.namespace} already exists on ${peer.name}`,
          peer.namespace === ''
            ? 'Init needs an uninitialised cluster. Check the addresses in quorate.yaml.'
            : 'Init creates a new namespace. Give its full path from the root namespace.',
        ),
      ),
      ...unasked,
      ...(used.length + unasked.length === 0
        ? [
            passed(
              'uninitialised',
              script.namespace === undefined
                ? 'no peer is initialised'
                : `the namespace ${script.namespace} does not exist yet`,
            ),
          ]
        : []),
      ...sameVersion(surveys),
      ...(seals.size > 1
        ? [
            failed(
              'seal',
              `the peers have different seal types: ${[...seals].sort().join(', ')}`,
              'Configure the same seal stanza on all peers.',
            ),
          ]
        : []),
      ...clocksAgree(surveys, policy),
      ...withinPolicy(script.shares, script.threshold, policy),
      ...hasWayBack(script),
      ...hasAudit(script, surveys),
      ...warnOfMissingTickets(script, run),
      ...(await nestedSeals(script, signal, enter)),
      ...(script.namespace === undefined ? [] : await namespaceLock(run)),
    ];
  },

  remoteNeeds: () => ({ usesRoster: false }),

  steps(script: InitScript, keys: ScriptKeys): readonly Step[] {
    const made = [initialiseStep(script, keys), proveStep(script), unsealStep(script), rosterStep(script)];
    if (script.namespace !== undefined) {
      const locked = [...made, innerWritesStep(script)].map((step) => freeingOnError(step));
      return [lockStep, ...locked, unlockStep];
    }
    const root = new RootAccess(script);
    const known = new KnownPassword();
    return [
      ...made,
      writesStep(script, root, known),
      auditStep(script, root),
      wayBackStep(script, root, known),
      revokeStep(script, root, known),
    ];
  },
};
