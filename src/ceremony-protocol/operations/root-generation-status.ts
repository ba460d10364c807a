import { QuorateError } from '../../core/errors.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession, VaultResponse } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { type RekeyOrGenerateRootStatus, parseRekeyOrGenerateRootStatus } from './rekey-and-generate-root-responses.ts';

/** The status of `generate-root-token/attempt` (OpenBao) or `generate-root/attempt` (Vault). */
export interface RootGenerationStatus extends RekeyOrGenerateRootStatus {
  readonly otpLength: number;
}

/** @throws QuorateError `denied`, `server-unsupported`, `sealed`, `server-error`. */
export async function readRootGenerationStatus(session: PeerSession): Promise<RootGenerationStatus> {
  const path = await getRootGenerationPath(session);
  return parseRootGenerationStatus(session, path, await session.request('GET', path));
}

export async function getRootGenerationPath(session: PeerSession): Promise<string> {
  return readPath('readRootAttempt', { operation: await session.peer.endpoint('generate-root') });
}

export function parseRootGenerationStatus(
  session: PeerSession,
  path: string,
  response: VaultResponse,
): RootGenerationStatus {
  if (response.status === 403) {
    throw new QuorateError('denied', `permission denied on ${path}`, {
      hint: `Grant the token's policy create, read, update and delete on ${path}.`,
    });
  }
  // Not an authentication error: OpenBao 2.5.3 to 2.5.5 have only this path, and disable it unless a listener enables
  // it.
  if (response.status === 405) {
    throw new QuorateError('server-unsupported', `${path} is disabled on the server`, {
      hint: 'Upgrade to OpenBao 2.6 or later, which supports authenticated root token generation. Until then, disable_unauthed_generate_root_endpoints = false enables the path for every client of a listener.',
    });
  }
  if (response.status !== 200) throw toResponseError(session.peer.name, path, response);
  const { otp_length: otpLength } = getResponseData(response);
  return { ...parseRekeyOrGenerateRootStatus(response), otpLength: typeof otpLength === 'number' ? otpLength : 26 };
}
