import { createHash } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { slugifyPersonName } from '../scripts/common-fields.ts';

/**
 * Names the policy of a ceremony's manually issued tickets.
 *
 * A token refers to its policies by name, so writing a deleted policy again would restore the access of revoked tickets.
 * A revocation therefore leaves a marker, an empty policy, and later tickets use the next generation's name. The marker
 * is a policy because both the ceremony credentials and a second operator can read the tickets' policies.
 */

const MAX_GENERATIONS = 100;

export const buildCustodianTokenNamePrefix = (ceremony: string): string => `quorate-ticket-${ceremony}`;

/** The first generation has no suffix, as in tickets that version 0.1.0 issued. */
export const buildCustodianTokenPolicyName = (ceremony: string, generation: number): string =>
  `${buildCustodianTokenNamePrefix(ceremony)}${generation === 1 ? '' : `-${generation}`}`;

export const buildRevokedTokensMarkerPolicyName = (ceremony: string, generation: number): string =>
  `${buildCustodianTokenNamePrefix(ceremony)}-revoked-${generation}`;

/** @throws QuorateError `denied`, `server-error`. */
export async function hasAclPolicy(session: PeerSession, name: string): Promise<boolean> {
  return (await session.read(readPath('readAclPolicy', { name }))) !== null;
}

/**
 * Returns the first generation that has not been revoked. Its policy may not exist yet.
 * @throws QuorateError `denied`, `server-error`, `server-response`.
 */
export async function findUnrevokedPolicyGeneration(session: PeerSession, ceremony: string): Promise<number> {
  for (let generation = 1; generation <= MAX_GENERATIONS; generation += 1) {
    if (!(await hasAclPolicy(session, buildRevokedTokensMarkerPolicyName(ceremony, generation)))) return generation;
  }
  throw new QuorateError(
    'server-response',
    `${session.peer.name} reports that the custodians' tokens for ${ceremony} were revoked ${MAX_GENERATIONS} times, which is the limit for one ceremony`,
    { hint: 'Start a new ceremony.' },
  );
}

export const buildCustodianTokenRoleName = (ceremony: string, holder: string): string =>
  `${buildCustodianTokenNamePrefix(ceremony)}-${toAsciiRoleName(holder)}`;

/**
 * Converts a holder's name for use in a token role name, which must be ASCII (OpenBao 2.7.2: 404 `unsupported path`
 * otherwise). If characters are lost, a hash keeps the names distinct.
 */
export function toAsciiRoleName(holder: string): string {
  const name = slugifyPersonName(holder);
  const asciiName = name.replace(/[^a-z0-9]+/g, '-').replace(/^-+|-+$/g, '');
  if (asciiName === name) return name;
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 16);
  return asciiName === '' ? hash : `${asciiName}-${hash}`;
}
