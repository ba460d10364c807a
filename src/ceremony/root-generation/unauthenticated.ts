import { assertFault, QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/commands.ts';
import { isOlderThan } from '../../vault/flavour.ts';
import type { Peer, Session } from '../../vault/peer.ts';
import type { Run } from '../kind.ts';
import { checksOf } from '../record/events.ts';

/** The code of the preflight check that makes a root-token ceremony run without a login. */
export const WITHOUT_LOGIN = 'without-login';

/** OpenBao serves only this path without a token, and not `sys/generate-root-token` (2.7.2). */
const ENDPOINT = 'sys/generate-root';

/** Whether the latest preflight chose to run without a login. A preflight with a login checks the lock instead. */
export function isWithoutLogin({ events }: Pick<Run, 'events'>): boolean {
  const chosen = checksOf(events, WITHOUT_LOGIN).at(-1);
  const lock = checksOf(events, 'lock').at(-1);
  return chosen !== undefined && (lock === undefined || events.indexOf(lock) < events.indexOf(chosen));
}

/**
 * Opens a session without a token on a peer that generates root tokens unauthenticated, the active node if possible.
 * OpenBao decides per listener, and a standby forwards the requests although the active node's listener refuses them.
 * @returns undefined if every peer refuses.
 */
export async function findUnauthenticatedSession(
  { cluster, signal }: Pick<Run, 'cluster' | 'signal'>,
  active: Peer,
): Promise<Session | undefined> {
  const isAllowed = async (peer: Peer): Promise<boolean> =>
    (await peer.session().request(...apiCall('readRootGenerationStatus'), undefined, { signal })).status === 200;
  if (await isAllowed(active)) return openSession(active);
  for (const peer of cluster.peers.filter((one) => one !== active)) {
    if ((await isAllowed(peer).catch(assertFault)) === true) return openSession(peer);
  }
  return undefined;
}

function openSession(peer: Peer): Session {
  const endpoint: Peer['endpoint'] = (purpose) =>
    purpose === 'generate-root' ? Promise.resolve(ENDPOINT) : peer.endpoint(purpose);
  return { ...peer.session(), peer: { ...peer, endpoint } };
}

/** Like `findUnauthenticatedSession`. @throws QuorateError `denied` if every peer refuses. */
export async function openUnauthenticatedSession(run: Pick<Run, 'cluster' | 'signal'>, active: Peer): Promise<Session> {
  const session = await findUnauthenticatedSession(run, active);
  if (session !== undefined) return session;
  throw new QuorateError('denied', 'no peer allows unauthenticated root token generation any more', {
    hint: `${await adviseOnAllowing(active)} Then resume the ceremony.`,
  });
}

/** Names the server setting that allows root generation without a token. */
export async function adviseOnAllowing(active: Peer): Promise<string> {
  const { flavour } = await active.sealStatus();
  return flavour === 'openbao'
    ? 'Set disable_unauthed_generate_root_endpoints = false in the listener stanza of one peer, restart that peer and run quorate unseal.'
    : `Set enable_unauthenticated_access = ["generate-root"] at the top level of the configuration of ${active.name}, the active node, and send it SIGHUP.`;
}

/** Reminds the administrator to remove that setting; undefined for a server that needs none. */
export async function adviseOnRefusing(peer: Peer): Promise<string | undefined> {
  const { flavour, version } = await peer.sealStatus();
  if (isOlderThan(version, flavour === 'openbao' ? '2.5' : '2.0')) return undefined;
  const setting = flavour === 'openbao' ? 'disable_unauthed_generate_root_endpoints' : 'enable_unauthenticated_access';
  return `Once an auth method works, remove ${setting} from the server's configuration: with it, any client can start or cancel a root generation.`;
}
