import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import {
  createUnchangedPlanEntry,
  createResourceAndVerify,
  QUORATE_ISSUER_NAME,
  createResourceChangeWithCallback,
} from './setup-plan-helpers.ts';

interface SshAuthority {
  readonly mount: string;
  readonly flavour: ServerProduct;
  /** Called with the CA's public key after the CA is created. */
  readonly tell: (publicKey: string) => void;
}

/**
 * Plans the SSH CA key. An existing key is kept.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function planSshCa(
  session: PeerSession,
  { mount, flavour, tell }: SshAuthority,
  signal: AbortSignal,
): Promise<ResourceChange> {
  const readPublicKey = (): Promise<string | undefined> => readSshCaPublicKey(session, mount, signal);
  // On OpenBao 2.7.2, every write to config/ca creates another CA and signs with it from then on.
  const path = flavour === 'openbao' ? `${mount}/issuers/import/${QUORATE_ISSUER_NAME}` : `${mount}/config/ca`;
  if ((await readPublicKey()) !== undefined) return createUnchangedPlanEntry(path);
  return createResourceChangeWithCallback({
    path,
    lines: ['+ an SSH CA whose private key stays on this server: ed25519'],
    async make(applySignal) {
      const body = {
        generate_signing_key: true,
        key_type: 'ed25519',
        ...(flavour === 'openbao' && { set_default: true }),
      };
      await createResourceAndVerify(
        session,
        { path, body, isApplied: async () => (await readPublicKey()) !== undefined },
        applySignal,
      );
      tell((await readPublicKey()) ?? '');
    },
  });
}

/**
 * Reads the SSH CA's public key, or undefined if there is no CA.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function readSshCaPublicKey(
  session: PeerSession,
  mount: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const path = `${mount}/config/ca`;
  const reply = await session.request('GET', path, undefined, { signal });
  if (reply.status === 200) return String(getResponseData(reply)['public_key']).trim();
  const isUnconfigured = reply.errors.some((line) => /haven't been configured|no default issuer/.test(line));
  if (reply.status === 404 || (reply.status === 400 && isUnconfigured)) return undefined;
  throw toResponseError(session.peer.name, `GET ${path}`, reply);
}
