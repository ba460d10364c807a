import type { Secret } from '../../core/secret.ts';
import { isRecord } from '../responses/field-reader.ts';

/** The unverified claims of a JWT (RFC 7519). Use them only to explain why a server rejected the JWT. */
export interface UnverifiedJwtClaims {
  /** Milliseconds since 1970. */
  readonly expires: number | undefined;
  /** The later of its `nbf` and `iat`. */
  readonly begins: number | undefined;
  /** Formats a claim for a message. Returns undefined if the claim is missing or not safe to print. */
  show(name: string): string | undefined;
}

/** Decodes a JWT's claims. Returns undefined if the token is not a JWT. */
export function readJwtClaims(token: Secret): UnverifiedJwtClaims | undefined {
  const parts = token.exposeText().split('.');
  if (parts.length !== 3) return undefined;
  let claims: unknown;
  try {
    claims = JSON.parse(Buffer.from(parts[1] ?? '', 'base64url').toString('utf8'));
  } catch {
    return undefined;
  }
  if (!isRecord(claims)) return undefined;
  const claimsByName = claims;
  const readTimeMs = (name: string): number | undefined => {
    const value = Object.hasOwn(claimsByName, name) ? claimsByName[name] : undefined;
    return typeof value === 'number' && Number.isFinite(value) ? value * 1000 : undefined;
  };
  const begins = Math.max(readTimeMs('nbf') ?? -Infinity, readTimeMs('iat') ?? -Infinity);
  return {
    expires: readTimeMs('exp'),
    begins: begins === -Infinity ? undefined : begins,
    show: (name) => (Object.hasOwn(claimsByName, name) ? formatClaim(claimsByName[name]) : undefined),
  };
}

/** Allows short values such as repository names, branches and URLs, and no terminal control characters. */
const PRINTABLE_CLAIM = /^[\w./:@+ -]{1,120}$/;

function formatClaim(value: unknown): string | undefined {
  const single: unknown = Array.isArray(value) && value.length === 1 ? value[0] : value;
  if (typeof single === 'boolean' || typeof single === 'number') return String(single);
  return typeof single === 'string' && PRINTABLE_CLAIM.test(single) ? single : undefined;
}
