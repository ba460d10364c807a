import { assertFault } from '../../core/errors.ts';
import type { Purpose } from '../../vault/flavour.ts';
import type { Peer } from '../../vault/peer.ts';
import { isOpenToAnybody } from '../../vault/unauthenticated.ts';
import { failed, type Finding, notice, passed } from '../findings.ts';
import type { Kind, PreflightRun } from '../kind.ts';
import { withLogin } from '../leadership.ts';
import { custodiansOf } from '../load.ts';
import type { People } from '../people.ts';
import { allCanSign, quorumCanSign } from '../rotation/preflight.ts';
import type { CommonScript, Custodian } from '../script.ts';
import { surveyCluster } from '../survey.ts';
import { findTicketKeys } from './ticket-keys.ts';
import { ADD_ROLE, findTicketRoleProblem, type TicketProblem } from './ticket-role-check.ts';
import { isErrorFinding } from '../../core/finding.ts';

/** Checks, before a ceremony changes anything, that remote custodians can sign receipts and authenticate to the servers. */

const SSH_KEYS = 'ssh-keys';
export const TICKETS = 'tickets';

const ADD_KEYS =
  "Put their OpenPGP public keys into keys/ beside quorate.yaml. The roster must have each key's fingerprint, under pgp.";
const BY_HAND = 'Each custodian needs their own credentials, or a ticket from `quorate custodian ticket`.';

interface RemoteCheck {
  readonly kind: Kind;
  readonly script: CommonScript;
  /** The findings of the kind's own preflight. */
  readonly findings: readonly Finding[];
}

/**
 * Returns the findings that `--remote` adds. Changes nothing. If tickets cannot be issued, the finding with the code
 * `tickets` fails; the caller passes it to `warnOfTickets` or `askAboutTickets`, because custodians may have logins.
 */
export async function checkRemote(
  run: PreflightRun,
  { kind, script, findings }: RemoteCheck,
): Promise<readonly Finding[]> {
  if (kind.remoteNeeds === undefined) return [];
  const surveys = await surveyCluster(run);
  const needs = kind.remoteNeeds(script, surveys.find(({ seal }) => seal !== undefined)?.seal, run.cluster);
  if (needs === undefined) return [];
  const custodians = custodiansOf(script);
  const signing = findings.some(({ code }) => code === SSH_KEYS)
    ? []
    : [
        ...(needs.usesRoster ? checkHolders(run, findings) : []),
        ...(custodians.length > 0 ? allCanSign(run, custodians) : []),
      ];
  if (run.cluster.namespace !== undefined) {
    const problem = 'a namespace accepts shares only with a token, and automatic tickets do not cover namespaces';
    return [...signing, failed(TICKETS, problem, BY_HAND)];
  }
  if (needs.operation === undefined) return signing;
  const active = surveys.find(({ state }) => state === 'active')?.peer;
  // A second attempt with a login that was refused could lock its user out.
  if (active === undefined || hasFailed(findings, 'login')) {
    return [
      ...signing,
      notice(TICKETS, 'Tickets were not checked: that needs an active node and working credentials.'),
    ];
  }
  return [...signing, await checkTickets(run, active, needs.operation, custodians)];
}

const hasFailed = (findings: readonly Finding[], code: string): boolean =>
  findings.some((one) => one.code === code && isErrorFinding(one));

function checkHolders(run: PreflightRun, findings: readonly Finding[]): readonly Finding[] {
  if (hasFailed(findings, 'roster')) return [];
  const fix = "Set roster in quorate.yaml to a roster that lists the custodians' SSH keys.";
  const found =
    run.roster === undefined
      ? [failed(SSH_KEYS, 'receipts cannot be verified without a roster', fix)]
      : quorumCanSign(run);
  // An invitation that no holder can answer fails with this code too.
  const isOnlyCause =
    !findings.some(isErrorFinding) && run.roster?.shares.some(({ ssh }) => ssh !== undefined) !== true;
  return isOnlyCause ? found.map((one) => ({ ...one, error: 'roster-invalid' })) : found;
}

async function checkTickets(
  run: PreflightRun,
  active: Peer,
  operation: Purpose,
  custodians: readonly Custodian[],
): Promise<Finding> {
  let role: TicketProblem | undefined;
  try {
    if (await isOpenToAnybody(active, operation, run.signal)) {
      return passed(TICKETS, 'custodians need no token: the server accepts their shares without one');
    }
    role = await withLogin(run, active, (session) => findTicketRoleProblem(session, run.signal));
  } catch (error) {
    assertFault(error);
    role = { problem: `the ticket role could not be checked: ${error.message}`, fix: ADD_ROLE };
  }
  const keys = await findTicketKeys(run, custodians);
  const { shares = [], threshold = 1 } = run.roster ?? {};
  const names = new Set([...shares.map(({ holder }) => holder), ...custodians.map(({ name }) => name)]);
  const without = [...names].filter((name) => !keys.has(name));
  const missing = without.length === 0 ? '' : `; no OpenPGP key was found for ${without.join(', ')}`;
  // Holders without an SSH key do not count, but a lack of SSH keys alone is another finding.
  const signers = shares.filter(({ ssh }) => ssh !== undefined);
  const candidates = signers.length >= threshold ? signers : shares;
  const able = candidates.filter(({ holder }) => keys.has(holder)).length;
  const keyProblem = {
    problem: `${able} of the ${threshold} required holders can get a ticket${missing}`,
    fix: ADD_KEYS,
  };
  const problems = [...(role === undefined ? [] : [role]), ...(able < threshold ? [keyProblem] : [])];
  if (problems.length === 0)
    return passed(TICKETS, `${keys.size} of ${names.size} custodians can get a ticket${missing}`);
  return failed(TICKETS, problems.map(({ problem }) => problem).join('; '), problems.map(({ fix }) => fix).join(' '));
}

const isTicketProblem = ({ code, severity }: Finding): boolean => code === TICKETS && severity === 'error';

const explain = ({ message: finding, fix = '' }: Finding): readonly string[] => [
  `Tickets cannot be issued automatically to remote custodians: ${finding}.`,
  fix,
];

/** Turns a failed ticket finding into warnings, for a run without a terminal. */
export function warnOfTickets(findings: readonly Finding[]): readonly Finding[] {
  const unchecked = 'Not checked whether the custodians have their own credentials, or will get tickets by hand.';
  return findings.flatMap((one) =>
    isTicketProblem(one) ? [...explain(one), unchecked].map((line) => notice(TICKETS, line)) : [one],
  );
}

/** Lets a failed ticket finding pass if the administrator confirms that the custodians authenticate in another way. */
export async function askAboutTickets(
  findings: readonly Finding[],
  people: Pick<People, 'say'>,
  confirm: (question: string) => Promise<boolean>,
): Promise<readonly Finding[]> {
  const problem = findings.find(isTicketProblem);
  if (problem === undefined) return findings;
  for (const line of explain(problem)) people.say(line);
  if (!(await confirm('Do they have their own credentials, or will you issue tickets by hand?'))) return findings;
  const confirmed = `the administrator confirmed that custodians have their own credentials or get tickets by hand (${problem.message})`;
  return findings.map((one) => (one === problem ? passed(TICKETS, confirmed) : one));
}
