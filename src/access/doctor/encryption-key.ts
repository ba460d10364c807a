import { randomBytes } from 'node:crypto';
import { isQuorateError } from '../../core/errors.ts';
import { fault, type Finding, ok, warning } from '../../core/finding.ts';
import { createKeyToken, keyRole, type KeyToken, revokeKeyToken } from '../../credentials/providers/transit-token.ts';
import type { Session } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { type Members, payloadOf } from '../../vault/responses.ts';
import { findEncryptionKey } from '../engines/encryption-key.ts';
import { isSigning } from '../engines/key-login.ts';
import type { EncryptionKey } from '../engines/schema.ts';
import { resourcesOf } from '../resources.ts';
import { attempt, compare, type ExamineRequest, SHORT } from './request.ts';
import { type Change, findChanges } from '../../vault/setup/changes.ts';

/**
 * A key of the transit engine: with the login that `quorate exec` gives for it, what it encrypts can be decrypted, and what
 * it signs verified. Nothing is kept of that.
 */
export async function examineEncryptionKey(request: ExamineRequest, key: EncryptionKey): Promise<readonly Finding[]> {
  const { session, loaded, signal } = request;
  const missing: Change[] = [];
  const setup = await attempt('setup', async () => {
    const change = await findEncryptionKey(session, key, signal);
    const abilities = { checksPolicies: false, limitsCertificates: false, limitsLifetimes: true };
    const own = resourcesOf(loaded, abilities).filter(({ path }) => path.endsWith(`/${keyRole(key.mount, key.name)}`));
    const changes = [change, ...(await findChanges(session, own, signal))];
    missing.push(...changes.filter(({ state }) => state === 'new'));
    return compare(request, [], changes);
  });
  // Otherwise a server may make the key that is asked for.
  if (signal.aborted || missing.length > 0) return setup;
  const found: Finding[] = [...setup];
  const token = await logIn(request, key, found);
  found.push(...(await attempt('use', () => tryKey(token?.session ?? session, key))));
  if (token === undefined) return found;
  const { state, left } = await revokeKeyToken(key.name, token, REVOKE_TIMEOUT_MS);
  return [
    ...found,
    state === 'proved'
      ? ok('end', 'the test token is revoked, as confirmed by the server')
      : fault('end', left.join(' ')),
  ];
}

const REVOKE_TIMEOUT_MS = 10_000;

/** As `quorate exec --transit` does it. Undefined where this machine or login may not. */
async function logIn(
  { session }: ExamineRequest,
  { mount, name }: EncryptionKey,
  found: Finding[],
): Promise<KeyToken | undefined> {
  let token: KeyToken | undefined;
  const make = async (): Promise<readonly Finding[]> => {
    try {
      // Without a signal: the token can be revoked only once its reply has arrived.
      token = await createKeyToken(session, mount, name, SHORT * 1000, {});
      return [ok('login', 'the server issued a token restricted to this key')];
    } catch (error) {
      if (!isQuorateError(error, 'denied')) throw error;
      return [warning('login', `not tested from this machine: ${error.message}`, error.hint)];
    }
  };
  found.push(...(await attempt('login', make)));
  return token;
}

async function tryKey(session: Session, key: EncryptionKey): Promise<readonly Finding[]> {
  const use = async (how: string, body: object): Promise<Members> => {
    const path = `${key.mount}/${how}/${key.name}`;
    const reply = await session.request('POST', path, body, { repeatable: true });
    if (reply.status !== 200) throw refusal('the server', `POST ${path}`, reply);
    return payloadOf(reply);
  };
  const value = randomBytes(32).toString('base64');
  if (isSigning(key)) {
    const { signature } = await use('sign', { input: value });
    const { valid } = await use('verify', { input: value, signature });
    return [
      valid === true
        ? ok('use', 'signing and verification work')
        : fault('use', 'the key failed to verify its own signature'),
    ];
  }
  const { ciphertext } = await use('encrypt', { plaintext: value });
  const { plaintext } = await use('decrypt', { ciphertext });
  return [
    plaintext === value
      ? ok('use', 'encryption and decryption work')
      : fault('use', 'the key failed to decrypt its own ciphertext'),
  ];
}
