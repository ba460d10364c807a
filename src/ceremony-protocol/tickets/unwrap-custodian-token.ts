import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFile, replaceFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { apiCall, endpointPath } from '../../vault/api/node-vault-commands.ts';
import type { Peer, VaultResponse } from '../../vault/cluster/peer.ts';
import { toResponseError, isWrappingTokenRejected } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import {
  decodePasteableMessage,
  parseJsonOrUndefined,
  encodePasteableMessage,
} from '../messages/single-line-message-encoding.ts';
import { buildCustodianTokenRoleName } from './custodian-token-policy-names.ts';

/** The prefix of a ticket file, which holds the wrapping token and, once unwrapped, the token itself. Mode 0600. */

const MESSAGE_KIND = 'quorate-ticket';

const wrappedTicketSchema = v.strictObject({
  ceremony: v.string(),
  holder: v.string(),
  wrapped: v.string(),
  path: v.string(),
});
const unwrappedTicketSchema = v.strictObject({ ceremony: v.string(), holder: v.string(), token: v.string() });

/** Encodes a wrapped ticket as the single line of its file. */
export function renderWrappedCustodianToken(ticket: WrappedCustodianToken): string {
  return `${encodePasteableMessage(MESSAGE_KIND, JSON.stringify(ticket))}\n`;
}

/** Encodes an unwrapped ticket as one line. */
export function renderUnwrappedCustodianToken(ticket: v.InferOutput<typeof unwrappedTicketSchema>): string {
  return `${encodePasteableMessage(MESSAGE_KIND, JSON.stringify(ticket))}\n`;
}

/**
 * Returns the token in a decrypted ticket, and wipes the plaintext. The format is checked because tokens are sent to
 * the servers, and an invitation could present any message for this custodian, such as their share, as a ticket.
 * @throws QuorateError `invitation-invalid`.
 */
export function parseUnwrappedCustodianToken(plaintext: Secret, ceremony: string, custodian: string): Secret {
  const ticket = parseJsonOrUndefined(decodePasteableMessage(MESSAGE_KIND, plaintext.exposeText()));
  plaintext.wipe();
  if (v.is(unwrappedTicketSchema, ticket) && ticket.ceremony === ceremony && ticket.holder === custodian) {
    return Secret.fromText(ticket.token);
  }
  throw new QuorateError(
    'invitation-invalid',
    'the encrypted message in the invitation is not your ticket (Vault token) for this ceremony',
    {
      hint: 'Do not send your share. Call the administrator.',
    },
  );
}

/**
 * Returns the token in a ticket file. On first use, checks the wrapping token's creation path, unwraps it, and saves
 * the token to the file.
 * @throws QuorateError `ticket-opened` if another client has unwrapped it, or quorate did not issue it for this
 * custodian and ceremony; `file-invalid`, `file-mode`; as `toResponseError`.
 */
export async function unwrapCustodianTokenFile(
  peer: Peer,
  file: string,
  owner: { readonly ceremony: string; readonly custodian: string },
): Promise<Secret> {
  const text = await readSecretFile(file);
  let ticket: unknown;
  try {
    ticket = parseJsonOrUndefined(decodePasteableMessage(MESSAGE_KIND, text.exposeText()));
  } finally {
    text.wipe();
  }
  if (!v.is(wrappedTicketSchema, ticket) && !v.is(unwrappedTicketSchema, ticket)) {
    throw new QuorateError('file-invalid', `${file} is not a ticket (wrapped Vault token) file`, {
      hint: 'Ask the administrator for a file from quorate custodian ticket.',
    });
  }
  if (ticket.ceremony !== owner.ceremony || ticket.holder !== owner.custodian) {
    throw new QuorateError(
      'file-invalid',
      `this ticket (Vault token) was issued to ${ticket.holder}, for the ceremony ${ticket.ceremony}`,
      {
        hint: 'Ask the administrator for your own ticket (Vault token) for this ceremony.',
      },
    );
  }
  if ('token' in ticket) return Secret.fromText(ticket.token);
  const token = await unwrap(peer, ticket);
  const { ceremony, holder } = ticket;
  try {
    await replaceFile(file, renderUnwrappedCustodianToken({ ceremony, holder, token: token.exposeText() }));
    return token;
  } catch (error) {
    token.wipe();
    throw error;
  }
}

/** Unwraps a ticket after a lookup, which shows the creation path without consuming the wrapping token. */
async function unwrap(peer: Peer, ticket: WrappedCustodianToken): Promise<Secret> {
  const anonymous = peer.session();
  const wrappingToken = Secret.fromText(ticket.wrapped);
  try {
    const lookupResponse = await anonymous.request(...apiCall('lookUpWrappingToken'), { token: wrappingToken });
    assertTokenWasEvaluated(peer, 'the ticket lookup', lookupResponse);
    if (lookupResponse.status !== 200) throw createTicketUnwrapError('the response-wrapping token is no longer valid');
    const expected = endpointPath('tokenCreateRole', {
      role_name: buildCustodianTokenRoleName(ticket.ceremony, ticket.holder),
    });
    if (getResponseData(lookupResponse)['creation_path'] !== expected || ticket.path !== expected) {
      throw createTicketUnwrapError('the wrapped token was not issued to you for this ceremony');
    }
    const session = peer.session(wrappingToken);
    try {
      const response = await session.request(...apiCall('unwrap'));
      const { auth } = (response.body ?? {}) as { auth?: { client_token?: unknown } };
      assertTokenWasEvaluated(peer, 'unwrapping the ticket', response);
      if (response.status !== 200) throw createTicketUnwrapError('another client has just unwrapped the token');
      if (typeof auth?.client_token !== 'string')
        throw createTicketUnwrapError('the wrapped response does not contain a token');
      return Secret.fromText(auth.client_token);
    } finally {
      session.close();
    }
  } finally {
    wrappingToken.wipe();
  }
}

/**
 * Throws unless the server accepted or rejected the wrapping token. A rate limit, an outage or a proxy's denial, which
 * has no error text, is not evidence of theft.
 */
function assertTokenWasEvaluated(peer: Peer, request: string, response: VaultResponse): void {
  if (response.status !== 200 && !isWrappingTokenRejected(response))
    throw toResponseError(peer.name, request, response);
}

function createTicketUnwrapError(why: string): QuorateError {
  return new QuorateError('ticket-opened', `this ticket (Vault token) cannot be unwrapped: ${why}`, {
    hint: 'Unless the ticket (Vault token) has expired, another person has used it. Ask the administrator immediately to revoke all tickets and issue new ones.',
  });
}

/** A response-wrapped ticket, which the custodian's machine unwraps once. */
export interface WrappedCustodianToken {
  readonly ceremony: string;
  readonly holder: string;
  /** The single-use wrapping token. */
  readonly wrapped: string;
  /** The creation path of a genuine wrapping token. A substituted one has a different path. */
  readonly path: string;
}
