import type { Flavour } from '../../vault/flavour.ts';
import type { Session } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { payloadOf } from '../../vault/responses.ts';
import type { Change } from '../../vault/setup/changes.ts';
import { isThere, makeOnce, OWN, toMake } from './authority.ts';

interface SshAuthority {
  readonly mount: string;
  readonly flavour: Flavour;
  /** Is given its public key, once it is made. */
  readonly tell: (publicKey: string) => void;
}

/** The key that signs SSH certificates. One that is there stays. @throws QuorateError `denied`, `server-error`. */
export async function findSshAuthority(
  session: Session,
  { mount, flavour, tell }: SshAuthority,
  signal: AbortSignal,
): Promise<Change> {
  const look = (): Promise<string | undefined> => publicKeyOf(session, mount, signal);
  // OpenBao 2.7.2 makes another authority, and signs with that, each time it is asked by config/ca.
  const path = flavour === 'openbao' ? `${mount}/issuers/import/${OWN}` : `${mount}/config/ca`;
  if ((await look()) !== undefined) return isThere(path);
  return toMake({
    path,
    lines: ['+ an SSH CA whose private key stays on this server: ed25519'],
    async make(ending) {
      const body = {
        generate_signing_key: true,
        key_type: 'ed25519',
        ...(flavour === 'openbao' && { set_default: true }),
      };
      await makeOnce(session, { path, body, look: async () => (await look()) !== undefined }, ending);
      tell((await look()) ?? '');
    },
  });
}

/** Of the authority; undefined where there is none. @throws QuorateError `denied`, `server-error`. */
export async function publicKeyOf(session: Session, mount: string, signal: AbortSignal): Promise<string | undefined> {
  const path = `${mount}/config/ca`;
  const reply = await session.request('GET', path, undefined, { signal });
  if (reply.status === 200) return String(payloadOf(reply)['public_key']).trim();
  const isNone = reply.errors.some((line) => /haven't been configured|no default issuer/.test(line));
  if (reply.status === 404 || (reply.status === 400 && isNone)) return undefined;
  throw refusal(session.peer.name, `GET ${path}`, reply);
}
