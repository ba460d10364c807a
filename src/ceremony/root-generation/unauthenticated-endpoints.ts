import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import { isVersionOlderThan } from '../../vault/cluster/server-product.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { findRecordedChecks } from '../../record/events.ts';

/** Code of the preflight check that makes a root-token ceremony run unauthenticated. */
export const UNAUTHENTICATED_CHECK_CODE = 'without-login';

/** OpenBao serves only this path without a token, and not `sys/generate-root-token` (2.7.2). */
const ENDPOINT = 'sys/generate-root';

/**
 * Reports whether the latest preflight chose to run without a token. Only an authenticated preflight records a `lock`
 * check, so a later `lock` check means that the ceremony has a token again.
 */
export function isRunningWithoutToken({ events }: Pick<CeremonyContext, 'events'>): boolean {
  const unauthenticatedCheck = findRecordedChecks(events, UNAUTHENTICATED_CHECK_CODE).at(-1);
  const lockCheck = findRecordedChecks(events, 'lock').at(-1);
  return (
    unauthenticatedCheck !== undefined &&
    (lockCheck === undefined || events.indexOf(lockCheck) < events.indexOf(unauthenticatedCheck))
  );
}

/**
 * Opens a tokenless session on a peer that allows unauthenticated root generation, preferably the active node. OpenBao
 * allows it per listener, and a standby forwards such requests even if the active node's listener refuses them.
 * @returns undefined if every peer refuses.
 */
export async function findUnauthenticatedSession(
  { cluster, signal }: Pick<CeremonyContext, 'cluster' | 'signal'>,
  active: Peer,
): Promise<PeerSession | undefined> {
  const isAllowed = async (peer: Peer): Promise<boolean> =>
    (await peer.session().request(...apiCall('readRootGenerationStatus'), undefined, { signal })).status === 200;
  if (await isAllowed(active)) return openSession(active);
  for (const peer of cluster.peers.filter((one) => one !== active)) {
    if ((await isAllowed(peer).catch(rethrowUnexpected)) === true) return openSession(peer);
  }
  return undefined;
}

function openSession(peer: Peer): PeerSession {
  const endpoint: Peer['endpoint'] = (purpose) =>
    purpose === 'generate-root' ? Promise.resolve(ENDPOINT) : peer.endpoint(purpose);
  return { ...peer.session(), peer: { ...peer, endpoint } };
}

/** Like `findUnauthenticatedSession`. @throws QuorateError `denied` if every peer refuses. */
export async function openUnauthenticatedSession(
  run: Pick<CeremonyContext, 'cluster' | 'signal'>,
  active: Peer,
): Promise<PeerSession> {
  const session = await findUnauthenticatedSession(run, active);
  if (session !== undefined) return session;
  throw new QuorateError('denied', 'no peer allows unauthenticated root token generation any more', {
    hint: `${await explainEnablingUnauthenticatedAccess(active)} Then resume the ceremony.`,
  });
}

/** Names the server setting that allows root generation without a token. */
export async function explainEnablingUnauthenticatedAccess(active: Peer): Promise<string> {
  const { flavour } = await active.sealStatus();
  return flavour === 'openbao'
    ? 'Set disable_unauthed_generate_root_endpoints = false in the listener stanza of one peer, restart that peer and run quorate unseal.'
    : `Set enable_unauthenticated_access = ["generate-root"] at the top level of the configuration of ${active.name}, the active node, and send it SIGHUP.`;
}

/** Returns a reminder to remove that setting, or undefined for a server version that needs none. */
export async function explainDisablingUnauthenticatedAccess(peer: Peer): Promise<string | undefined> {
  const { flavour, version } = await peer.sealStatus();
  if (isVersionOlderThan(version, flavour === 'openbao' ? '2.5' : '2.0')) return undefined;
  const setting = flavour === 'openbao' ? 'disable_unauthed_generate_root_endpoints' : 'enable_unauthenticated_access';
  return `Once an auth method works, remove ${setting} from the server's configuration: with that setting, any client can start or cancel a root token generation.`;
}
