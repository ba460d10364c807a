import { rethrowUnexpected } from '../../core/errors.ts';
import type { ProductSpecificEndpointName } from '../../vault/cluster/server-product.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import { allowsUnauthenticatedAccess } from '../../vault/auth/unauthenticated-access.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from '../preflight/findings.ts';
import type { CeremonyKind, PreflightContext } from '../engine/ceremony-kind.ts';
import { withPeerSession } from '../../ceremony-protocol/cluster/active-node.ts';
import type { ParticipantInteraction } from '../people/participant-prompts.ts';
import { checkNewCustodiansHaveSshKeys, checkEnoughCustodiansHaveSshKeys } from '../rotation/preflight.ts';
import {
  type BaseCeremonyScript,
  type Custodian,
  listCeremonyScriptCustodians,
} from '../../ceremony-protocol/scripts/common-fields.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { findCustodianTokenEncryptionKeys, ADD_PUBLIC_KEYS_HINT } from './custodian-token-encryption-keys.ts';
import {
  CUSTODIAN_TOKEN_SETUP_HINT,
  findCustodianTokenRoleProblem,
  type CustodianTokenSetupProblem,
} from './custodian-token-role-check.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';
import { checkDrillKeys, findDrillKeys } from './drill-keys.ts';

/** Checks, before a ceremony changes anything, that remote custodians can sign receipts and authenticate to the servers. */

const SSH_KEYS_CHECK_CODE = 'ssh-keys';
export const CUSTODIAN_TOKENS_CHECK_CODE = 'tickets';

const MANUAL_TICKETS_HINT =
  'Each custodian needs their own credentials, or a ticket (temporary Vault token) from `quorate custodian ticket`.';

interface RemoteCheck {
  readonly kind: CeremonyKind;
  readonly script: BaseCeremonyScript;
  /** The findings of the kind's own preflight. */
  readonly findings: readonly PreflightFinding[];
}

/**
 * Returns the read-only findings that `--remote` adds. If tickets cannot be issued, the `tickets` finding fails.
 * Custodians may have their own credentials, so the caller passes the result to
 * `convertCustodianTokenFailuresToWarnings` or `confirmProceedWithoutCustodianTokens`.
 */
export async function checkRemoteCustodianPrerequisites(
  run: PreflightContext,
  { kind, script, findings }: RemoteCheck,
): Promise<readonly PreflightFinding[]> {
  if (kind.remoteNeeds === undefined) return [];
  const statuses = await fetchClusterStatus(run);
  const needs = kind.remoteNeeds(script, statuses.find(({ seal }) => seal !== undefined)?.seal, run.cluster);
  if (needs === undefined) return [];
  const custodians = listCeremonyScriptCustodians(script);
  const sshFindings = findings.some(({ code }) => code === SSH_KEYS_CHECK_CODE)
    ? []
    : [
        ...(needs.usesRoster ? checkHolders(run, findings) : []),
        ...(custodians.length > 0 ? checkNewCustodiansHaveSshKeys(run, custodians) : []),
      ];
  const needsDrillKeys = needs.runsDrill === true && run.roster !== undefined;
  const signingFindings = [...sshFindings, ...(needsDrillKeys ? [checkDrillKeys(run, await findDrillKeys(run))] : [])];
  if (run.cluster.namespace !== undefined) {
    const problem =
      "a namespace accepts shares only with a Vault token, and quorate issues custodians' tokens automatically only for ceremonies of the whole cluster";
    return [...signingFindings, failedCheck(CUSTODIAN_TOKENS_CHECK_CODE, problem, MANUAL_TICKETS_HINT)];
  }
  if (needs.operation === undefined) return signingFindings;
  const active = statuses.find(({ state }) => state === 'active')?.peer;
  // Retrying rejected credentials could lock the user out.
  if (active === undefined || hasFailed(findings, 'login')) {
    return [
      ...signingFindings,
      preflightNotice(
        CUSTODIAN_TOKENS_CHECK_CODE,
        'Tickets (Vault tokens for custodians) were not checked: that needs an active node and working credentials.',
      ),
    ];
  }
  return [...signingFindings, await checkTickets(run, active, needs.operation, custodians)];
}

const hasFailed = (findings: readonly PreflightFinding[], code: string): boolean =>
  findings.some((one) => one.code === code && isErrorFinding(one));

function checkHolders(run: PreflightContext, findings: readonly PreflightFinding[]): readonly PreflightFinding[] {
  if (hasFailed(findings, 'roster')) return [];
  const fix = "Set roster in quorate.yaml to a roster that lists the custodians' SSH keys.";
  const keyFindings =
    run.roster === undefined
      ? [
          failedCheck(
            SSH_KEYS_CHECK_CODE,
            "custodians' signed receipts cannot be verified without a custodian roster",
            fix,
          ),
        ]
      : checkEnoughCustodiansHaveSshKeys(run);
  // Use the error code `roster-invalid`, as the creation of an invitation does when no holder has an SSH key.
  const isOnlyCause =
    !findings.some(isErrorFinding) && run.roster?.shares.some(({ ssh }) => ssh !== undefined) !== true;
  return isOnlyCause ? keyFindings.map((one) => ({ ...one, error: 'roster-invalid' })) : keyFindings;
}

async function checkTickets(
  run: PreflightContext,
  active: Peer,
  operation: ProductSpecificEndpointName,
  custodians: readonly Custodian[],
): Promise<PreflightFinding> {
  let roleProblem: CustodianTokenSetupProblem | undefined;
  try {
    if (await allowsUnauthenticatedAccess(active, operation, run.signal)) {
      return passedCheck(
        CUSTODIAN_TOKENS_CHECK_CODE,
        'custodians need no token: the server accepts their shares without one',
      );
    }
    roleProblem = await withPeerSession(run, active, (session) => findCustodianTokenRoleProblem(session, run.signal));
  } catch (error) {
    rethrowUnexpected(error);
    roleProblem = {
      problem: `cannot check the token role that issues custodians' Vault tokens (tickets): ${error.message}`,
      fix: CUSTODIAN_TOKEN_SETUP_HINT,
    };
  }
  const keys = await findCustodianTokenEncryptionKeys(run, custodians);
  const { shares = [], threshold = 1 } = run.roster ?? {};
  const names = new Set([...shares.map(({ holder }) => holder), ...custodians.map(({ name }) => name)]);
  const namesWithoutKey = [...names].filter((name) => !keys.has(name));
  const missing = namesWithoutKey.length === 0 ? '' : `; no OpenPGP key was found for ${namesWithoutKey.join(', ')}`;
  // Holders without an SSH key do not count, unless too few have one: a separate finding reports that.
  const signers = shares.filter(({ ssh }) => ssh !== undefined);
  const candidates = signers.length >= threshold ? signers : shares;
  const eligibleCount = candidates.filter(({ holder }) => keys.has(holder)).length;
  const keyProblem = {
    problem: `${eligibleCount} of the ${threshold} required custodians can get a ticket (Vault token)${missing}`,
    fix: ADD_PUBLIC_KEYS_HINT,
  };
  const problems = [
    ...(roleProblem === undefined ? [] : [roleProblem]),
    ...(eligibleCount < threshold ? [keyProblem] : []),
  ];
  if (problems.length === 0)
    return passedCheck(
      CUSTODIAN_TOKENS_CHECK_CODE,
      `${keys.size} of ${names.size} custodians can get a ticket (Vault token)${missing}`,
    );
  return failedCheck(
    CUSTODIAN_TOKENS_CHECK_CODE,
    problems.map(({ problem }) => problem).join('; '),
    problems.map(({ fix }) => fix).join(' '),
  );
}

const isTicketProblem = ({ code, severity }: PreflightFinding): boolean =>
  code === CUSTODIAN_TOKENS_CHECK_CODE && severity === 'error';

const describeTicketProblem = ({ message: finding, fix = '' }: PreflightFinding): readonly string[] => [
  `Tickets (Vault tokens for submitting shares) cannot be issued automatically to remote custodians: ${finding}.`,
  fix,
];

/** Turns a failed ticket finding into warnings, for a run without a terminal. */
export function convertCustodianTokenFailuresToWarnings(
  findings: readonly PreflightFinding[],
): readonly PreflightFinding[] {
  const unchecked =
    'Not checked whether the custodians have their own credentials, or will be issued Vault tokens (tickets) manually.';
  return findings.flatMap((one) =>
    isTicketProblem(one)
      ? [...describeTicketProblem(one), unchecked].map((line) => preflightNotice(CUSTODIAN_TOKENS_CHECK_CODE, line))
      : [one],
  );
}

/** Marks a failed ticket finding as passed if the administrator confirms that custodians authenticate another way. */
export async function confirmProceedWithoutCustodianTokens(
  findings: readonly PreflightFinding[],
  people: Pick<ParticipantInteraction, 'say'>,
  confirm: (question: string) => Promise<boolean>,
): Promise<readonly PreflightFinding[]> {
  const problem = findings.find(isTicketProblem);
  if (problem === undefined) return findings;
  for (const line of describeTicketProblem(problem)) people.say(line);
  if (!(await confirm('Do they have their own credentials, or will you issue tickets by hand?'))) return findings;
  const confirmed = `the administrator confirmed that custodians have their own credentials or get Vault tokens (tickets) by hand (${problem.message})`;
  return findings.map((one) => (one === problem ? passedCheck(CUSTODIAN_TOKENS_CHECK_CODE, confirmed) : one));
}
