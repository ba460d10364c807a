import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import { type UnverifiedJwtClaims, readJwtClaims } from './jwt-claims.ts';
import type { LoginFailureExplainer } from './login-request.ts';
import type { Secret } from '../../core/secret.ts';

/** A login with a JWT. */
interface JwtLoginAttempt {
  readonly peer: Peer;
  readonly mount: string;
  readonly role: string;
  readonly token: Secret;
  readonly options: VaultRequestOptions;
  /** Whether the server validates the JWT with a Kubernetes TokenReview. */
  readonly reviewed?: boolean;
}

/** Clock skew below this is not reported as the cause. Servers tolerate about a minute. */
const MAX_CLOCK_SKEW_MS = 30_000;

/**
 * Explains why a server rejected a JWT. OpenBao 2.7.2 and Vault 1.14.0 use the same messages.
 * @returns `login-audience`, `login-claims` (the role's bound claims), `login-expired`, `login-clock`,
 * `login-untrusted` (the signature, the issuer or the Kubernetes review), `login-role`; otherwise undefined.
 */
export function explainJwtLoginFailure(login: JwtLoginAttempt): LoginFailureExplainer {
  const { peer, mount, role, token, reviewed = false } = login;
  const at = `auth/${mount}`;
  return async ({ status, errors }) => {
    if (status !== 400 && status !== 403) return undefined;
    const matchError = (text: RegExp): RegExpExecArray | undefined =>
      errors.map((line) => text.exec(line)).find((match) => match !== null) ?? undefined;
    const claims = readJwtClaims(token);
    if (matchError(/\(exp\) claim|token is expired|\(nbf\) claim|\(iat\) claim/)) {
      const early = matchError(/\(nbf\)|\(iat\)/) !== undefined;
      return createJwtValidityError({ peer: peer.name, at, early, claims, skew: await measureClockSkew(login) });
    }
    if (matchError(/audience/i)) {
      return new QuorateError('login-audience', `the JWT's audience does not match the role ${role}`, {
        hint: `Request a JWT with an audience from the role's bound_audiences.${describeClaim(claims, 'aud')}`,
      });
    }
    if (matchError(/service account name not authorized|namespace not authorized/i)) {
      return new QuorateError('login-claims', `the role ${role} at ${at} does not allow this service account`, {
        hint: `Check the role's bound service account names and namespaces.${describeClaim(claims, 'sub')}`,
      });
    }
    const [, claim] = matchError(/claim "([\w./:-]{1,80})" (?:does not match|is missing|not found)/) ?? [];
    if (claim !== undefined || matchError(/validating claims/i)) {
      const claimLabel = claim === undefined ? 'a claim' : `the claim ${claim}`;
      return new QuorateError(
        'login-claims',
        `the role ${role} at ${at} rejects this JWT: ${claimLabel} does not match`,
        {
          hint: `Check the repository, branch and environment in the role's bound_claims.${describeClaim(claims, claim ?? 'sub')}`,
        },
      );
    }
    if (matchError(/issuer/i)) {
      return new QuorateError('login-untrusted', `${at} does not trust the issuer of this JWT`, {
        hint: `Check bound_issuer in the auth method's configuration.${describeClaim(claims, 'iss')}`,
      });
    }
    if (matchError(/invalid role name|role .{0,80}could not be found|unknown role/i)) {
      return new QuorateError('login-role', `${peer.name} has no role ${role} at ${at}`, {
        hint: 'Check the role name and the mount path.',
      });
    }
    if (matchError(/signature|three parts|malformed/i)) {
      return new QuorateError(
        'login-untrusted',
        claims === undefined ? 'the supplied token is not a JWT' : `this JWT is not signed by a key that ${at} trusts`,
        {
          hint: `Check that the auth method is configured for the JWT's issuer.${describeClaim(claims, 'iss')}`,
        },
      );
    }
    if (!reviewed || status !== 403) return undefined;
    // The server writes the reason only to its own log.
    if ((claims?.expires ?? Infinity) < Date.now()) {
      return createJwtValidityError({ peer: peer.name, at, early: false, claims, skew: undefined });
    }
    return new QuorateError(
      'login-untrusted',
      `${peer.name} denied the login at ${at}: Kubernetes did not validate the service account token`,
      {
        hint: 'Check that the auth method is enabled there, the server can reach the Kubernetes API, its token reviewer can create TokenReviews, and the service account still exists. The server logs the cause at debug level.',
      },
    );
  };
}

function describeClaim(claims: UnverifiedJwtClaims | undefined, name: string): string {
  const value = claims?.show(name);
  return value === undefined ? '' : ` The JWT has ${name} = ${value}.`;
}

/** Returns how far the server's clock is ahead of this machine's in milliseconds, or undefined if unknown. */
async function measureClockSkew({ peer, options }: JwtLoginAttempt): Promise<number | undefined> {
  try {
    const { serverTime, localTime } = await peer.health(options);
    return serverTime === undefined ? undefined : serverTime - localTime;
  } catch (error) {
    rethrowUnexpected(error);
    return undefined;
  }
}

/** Builds the error for a JWT that has expired or is not valid yet by the server's clock. */
export function createJwtValidityError(details: {
  readonly peer: string;
  readonly at: string;
  /** Whether the JWT is not valid yet. */
  readonly early: boolean;
  readonly claims: Pick<UnverifiedJwtClaims, 'expires' | 'begins'> | undefined;
  /** The result of `measureClockSkew`. */
  readonly skew: number | undefined;
  readonly now?: number;
}): QuorateError {
  const { peer, at, early, claims, skew = 0, now = Date.now() } = details;
  const formatSeconds = (ms: number): string => `${Math.round(Math.abs(ms) / 1000)} s`;
  const skewNote =
    Math.abs(skew) < MAX_CLOCK_SKEW_MS
      ? ''
      : ` The clock of ${peer} is ${formatSeconds(skew)} ${skew > 0 ? 'ahead of' : 'behind'} this machine's.`;
  if (early) {
    const validInMs = (claims?.begins ?? now) - now;
    const issuerNote =
      validInMs > MAX_CLOCK_SKEW_MS && skewNote === ''
        ? ` The JWT becomes valid in ${formatSeconds(validInMs)}: the issuer's clock is ahead.`
        : '';
    return new QuorateError('login-clock', `${peer} reports that the JWT for ${at} is not valid yet`, {
      hint: `Synchronise the clocks (NTP).${skewNote}${issuerNote}`,
    });
  }
  if (claims?.expires !== undefined && claims.expires > now) {
    return new QuorateError(
      'login-clock',
      `${peer} reports that the JWT for ${at} has expired, but by this machine's clock it is still valid`,
      {
        hint: `Synchronise the clocks (NTP).${skewNote}`,
      },
    );
  }
  const expiredAgo = claims?.expires === undefined ? '' : ` ${formatSeconds(now - claims.expires)} ago`;
  return new QuorateError('login-expired', `the JWT for ${at} expired${expiredAgo}`, {
    hint: `Log in soon after the JWT is issued: CI tokens expire within minutes.${skewNote}`,
  });
}
