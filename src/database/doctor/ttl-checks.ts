import { formatDuration } from '../../core/duration.ts';
import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import { isQuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import type { DatabaseLeaseSummary } from '../lease.ts';
import type { VaultSession } from '../vault-session.ts';
import { getResponseSection } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { hasTokenExpiry, lookUpOwnToken } from '../../vault/auth/token-lifecycle.ts';

/** A role's TTLs on the server, in seconds. 0 means the mount's default. */
export interface RoleTtls {
  readonly defaultTtlSeconds: number;
  readonly maxTtlSeconds: number;
}

/** Checks that the role's TTLs suit a job of that length. */
export function checkRoleTtls(
  { defaultTtlSeconds, maxTtlSeconds }: RoleTtls,
  jobLengthSeconds: number | undefined,
): readonly Finding[] {
  const summary = `${formatDuration(defaultTtlSeconds)}, at most ${formatDuration(maxTtlSeconds)}`;
  const findings: Finding[] = [];
  if (defaultTtlSeconds === 0 || maxTtlSeconds === 0) {
    const text =
      defaultTtlSeconds === maxTtlSeconds
        ? "the role sets no TTLs, so the mount's TTLs apply (32 days by default)"
        : `the role sets no ${defaultTtlSeconds === 0 ? 'default' : 'maximum'} TTL, so the mount's applies (32 days by default)`;
    findings.push(warningFinding('ttl', text, 'Set ttl and max-ttl for the role in the setup file.'));
  }
  if (jobLengthSeconds === undefined) {
    if (findings.length > 0) return findings;
    return [okFinding('ttl', `${summary}; use --job-length to check whether that is enough for a job`)];
  }
  const jobDuration = formatDuration(jobLengthSeconds);
  if (defaultTtlSeconds > jobLengthSeconds) {
    findings.push(
      warningFinding(
        'ttl',
        `the TTL (${formatDuration(defaultTtlSeconds)}) is longer than a job (${jobDuration}): a crashed job's credential stays valid`,
        'Set a shorter ttl: quorate db exec renews the credential for as long as the job runs.',
      ),
    );
  }
  if (maxTtlSeconds !== 0 && maxTtlSeconds < jobLengthSeconds) {
    findings.push(
      errorFinding(
        'max-ttl',
        `the maximum TTL (${formatDuration(maxTtlSeconds)}) is shorter than a job (${jobDuration}): the job will lose its access`,
        'Set a longer max-ttl, or split the job.',
      ),
    );
  }
  return findings.length === 0 ? [okFinding('ttl', `${summary}: suitable for a job of ${jobDuration}`)] : findings;
}

/** The approximate rate at which a server revokes leases (measured with PostgreSQL on two cores, OpenBao 2.7.2). */
const REVOKED_PER_SECOND = 9;
const EXPIRY_WINDOW_SECONDS = 60;

/** Reports overdue revocations on the mount, and bursts of expiries that the server cannot revoke in time. */
export function checkLeaseBacklog(leases: readonly DatabaseLeaseSummary[]): readonly Finding[] {
  const findings: Finding[] = [];
  const stuck = leases.filter((one) => one.stuck);
  const [first] = stuck;
  if (first !== undefined) {
    const maxOverdue = formatDuration(Math.max(...stuck.map(({ ttl }) => -ttl)));
    findings.push(
      errorFinding(
        'lease',
        `${formatCount(stuck.length, 'lease is', 'leases are')} overdue for revocation, by up to ${maxOverdue} (such as ${first.id})`,
        `Check that the database is up and that the revocation statements handle owned objects; quorate db revoke LEASE shows the error. If the database is permanently gone, run ${getVaultCliName()} lease revoke -force -prefix, and drop the users if it is ever restored.`,
      ),
    );
  }
  const remainingTtls = leases
    .filter((one) => !one.stuck)
    .map(({ ttl }) => ttl)
    .sort((a, b) => a - b);
  let maxPerWindow = 0;
  for (let from = 0, to = 0; to < remainingTtls.length; to += 1) {
    while ((remainingTtls[to] ?? 0) - (remainingTtls[from] ?? 0) > EXPIRY_WINDOW_SECONDS) from += 1;
    maxPerWindow = Math.max(maxPerWindow, to - from + 1);
  }
  if (maxPerWindow > REVOKED_PER_SECOND * EXPIRY_WINDOW_SECONDS) {
    findings.push(
      warningFinding(
        'revocation-rate',
        `${maxPerWindow} leases expire within one minute, but a server revokes only about ${REVOKED_PER_SECOND} per second: credentials will outlive their leases`,
        'Have jobs revoke their own credentials (quorate db exec does), request fewer credentials, or set a longer ttl.',
      ),
    );
  }
  if (findings.length === 0)
    findings.push(
      okFinding(
        'lease',
        `${formatCount(leases.length, 'active lease', 'active leases')} on this mount, none overdue for revocation`,
      ),
    );
  return findings;
}

/** The lifetime of a token with which jobs request a role's credentials. */
export interface TokenLifetime {
  /** The auth role's name in the setup file, or undefined for this command's own token. */
  readonly name: string | undefined;
  /** The maximum lifetime in seconds, as far as it was tested. Infinity if the token never expires. */
  readonly seconds: number;
}

/**
 * Measures how much of `requiredSeconds` seconds the caller's token can last. A renewable token is renewed for that long, as in
 * `db exec`, because only the server knows its maximum TTL. Returns undefined if the lookup is denied.
 */
export async function measureOwnTokenLifetime(
  session: VaultSession,
  requiredSeconds: number,
  options: VaultRequestOptions,
): Promise<TokenLifetime | undefined> {
  try {
    const data = await lookUpOwnToken(session, options);
    const ttl = Number(data['ttl'] ?? 0);
    if (!hasTokenExpiry(data)) return { name: undefined, seconds: Infinity };
    if (ttl >= requiredSeconds || data['renewable'] !== true) return { name: undefined, seconds: ttl };
    const body = { increment: `${Math.ceil(requiredSeconds)}s` };
    const response = await session.request(...apiCall('tokenRenewSelf'), body, { ...options, repeatable: true });
    const { lease_duration: renewed = ttl } = getResponseSection(response, 'auth');
    return { name: undefined, seconds: response.status === 200 ? Number(renewed) : ttl };
  } catch (error) {
    if (isQuorateError(error, 'denied')) return undefined;
    throw error;
  }
}

/**
 * Checks that the tokens last long enough. A credential is revoked when its token expires, regardless of the role's
 * TTLs.
 */
export function checkTokenLifetimes(
  logins: readonly (TokenLifetime | undefined)[],
  { defaultTtlSeconds }: RoleTtls,
  jobLengthSeconds: number | undefined,
): readonly Finding[] {
  // This command's token may come from one of the setup file's auth roles. Do not report it twice.
  const authRoleTokens = logins.filter((one) => one?.name !== undefined);
  const matchesAuthRole = ({ seconds }: TokenLifetime): boolean =>
    authRoleTokens.some((one) => one !== undefined && Math.abs(one.seconds - seconds) <= TTL_TOLERANCE_SECONDS);
  const distinctTokens = logins.filter((one) => one === undefined || one.name !== undefined || !matchesAuthRole(one));
  const findings = distinctTokens.flatMap((login): readonly Finding[] => {
    if (login === undefined) {
      return [
        warningFinding(
          'login-ttl',
          'this token may not look up its own TTL; its credentials are revoked when it expires',
        ),
      ];
    }
    const checkId = login.name === undefined ? 'login-ttl' : createCheckIdForObject('login-ttl', login.name);
    const lifetime = formatDuration(Math.floor(login.seconds === Infinity ? 0 : login.seconds));
    if (jobLengthSeconds !== undefined && login.seconds + TTL_TOLERANCE_SECONDS < jobLengthSeconds) {
      const text = `the token expires after ${lifetime}, revoking its credentials, but a job takes ${formatDuration(jobLengthSeconds)}`;
      return [errorFinding(checkId, text, 'Set a longer ttl under login in the setup file, or split the job.')];
    }
    if (jobLengthSeconds === undefined && login.seconds + TTL_TOLERANCE_SECONDS < defaultTtlSeconds) {
      const text = `the token expires after ${lifetime}, revoking its credentials before the role's TTL of ${formatDuration(defaultTtlSeconds)}`;
      return [
        warningFinding(
          checkId,
          text,
          'If jobs can outlast the token, set a longer ttl under login in the setup file. Check with --job-length.',
        ),
      ];
    }
    return [];
  });
  return findings.length > 0
    ? findings
    : [okFinding('login-ttl', 'no Vault token expires before the database credentials issued to it')];
}

/** The server counts in whole seconds, and a few have passed since the login. */
const TTL_TOLERANCE_SECONDS = 3;
