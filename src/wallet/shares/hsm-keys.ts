import { createHash } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import type { Pkcs11KeyInfo } from '../../hsm/pkcs11/keys.ts';
import type { OutOfProcessPkcs11Session } from '../../hsm/pkcs11/ipc-messages.ts';
import { type HpkeDecryptor, createHsmDecryptor } from './hpke.ts';
import type { MpcNodeKeys } from './mpc-node-types.ts';
import { formatRawPublicKey } from './public-key.ts';
import { createAlwaysFailingSigner, type NodeSigner } from './signing.ts';

/** A logged-in session with the node's HSM token. Creating and destroying keys needs a read-write session. */
type TokenSession = Pick<
  OutOfProcessPkcs11Session,
  'findKeys' | 'generateP256' | 'pointP256' | 'signP256' | 'deriveP256' | 'destroyKey'
>;

const SIGNING_KEY_LABEL = 'quorate-node-signing';
const formatKeyLabel = (wallet: string, epoch: number): string => `quorate-${wallet}-epoch-${epoch}`;
const deriveKeyId = (label: string): Uint8Array => createHash('sha256').update(label).digest().subarray(0, 20);

/**
 * Generates the signing key on the token, unless it exists.
 * @throws QuorateError `hsm-key-ambiguous`, `hsm-key-unfit`, and as the session.
 */
export async function ensureHsmSigningKey(
  session: TokenSession,
): Promise<{ readonly signer: NodeSigner; readonly made: boolean }> {
  const made = (await findKeyPair(session, SIGNING_KEY_LABEL, 'sign')) === undefined;
  if (made) await session.generateP256({ label: SIGNING_KEY_LABEL, id: deriveKeyId(SIGNING_KEY_LABEL) }, 'sign');
  const signer = await openHsmSigner(session);
  if (signer.absent !== undefined) throw signer.absent;
  return { signer, made };
}

export async function hasHsmShareEncryptionKeys(session: TokenSession, wallet: string): Promise<boolean> {
  const keys = await session.findKeys({ class: 'private', type: 'EC' });
  return keys.some(({ label }) => label.startsWith(`quorate-${wallet}-epoch-`));
}

/**
 * Opens the node's HSM keys for one wallet: a P-256 signing key, and an ECDH key for each epoch.
 * @throws QuorateError `hsm-key-ambiguous`, `hsm-key-unfit`, and as the session.
 */
export async function openHsmNodeKeys(session: TokenSession, wallet: string): Promise<MpcNodeKeys> {
  const opener = async (epoch: number): Promise<HpkeDecryptor | undefined> => {
    const keyPair = await findKeyPair(session, formatKeyLabel(wallet, epoch), 'derive');
    if (keyPair === undefined) return undefined;
    return createHsmDecryptor(keyPair.point, (point) => session.deriveP256(keyPair.key, point));
  };
  return {
    signer: await openHsmSigner(session),
    opener,
    make: async (epoch) => {
      const label = formatKeyLabel(wallet, epoch);
      if ((await findKeyPair(session, label, 'derive')) === undefined) {
        await session.generateP256({ label, id: deriveKeyId(label) }, 'derive');
      }
      const decryptor = await opener(epoch);
      if (decryptor === undefined)
        throw new QuorateError('hsm-key-missing', `the key ${label} is missing from the HSM token`);
      return decryptor.key;
    },
    epochs: async () => {
      const labelPrefix = formatKeyLabel(wallet, 0).slice(0, -1);
      const keys = await session.findKeys({ class: 'private', type: 'EC' });
      const suffixes = keys
        .filter(({ label }) => label.startsWith(labelPrefix))
        .map(({ label }) => label.slice(labelPrefix.length));
      return suffixes.filter((number) => /^[1-9]\d*$/.test(number)).map(Number);
    },
    destroy: async (epoch) => {
      // Destroy the private key first, so that an interruption leaves nothing that can decrypt.
      for (const keyClass of ['private', 'public'] as const) {
        for (const key of await session.findKeys({ label: formatKeyLabel(wallet, epoch), class: keyClass })) {
          await session.destroyKey(key);
        }
      }
    },
  };
}

async function openHsmSigner(session: TokenSession): Promise<NodeSigner> {
  const keyPair = await findKeyPair(session, SIGNING_KEY_LABEL, 'sign');
  if (keyPair === undefined) {
    return createAlwaysFailingSigner(
      new QuorateError('hsm-key-missing', 'this HSM token has no node signing key', {
        hint:
          'On a new MPC node, run quorate shares enroll --token. If only the signing key is lost, create a new one with that command. ' +
          'Then have an operator run quorate shares replace-key. To replace a lost machine, run quorate node recover.',
      }),
    );
  }
  return {
    key: formatRawPublicKey('p256', keyPair.point),
    sign: (bytes) => session.signP256(keyPair.key, createHash('sha256').update(bytes).digest()),
  };
}

/** Finds a key pair by label. The private key must have been generated on the token and never been extractable. */
async function findKeyPair(
  session: TokenSession,
  label: string,
  use: 'sign' | 'derive',
): Promise<{ readonly key: Pkcs11KeyInfo; readonly point: Uint8Array } | undefined> {
  const [key, ...duplicates] = await session.findKeys({ label, class: 'private', type: 'EC' });
  if (key === undefined) return undefined;
  const publicKeys = await session.findKeys({ label, class: 'public', type: 'EC' });
  if (duplicates.length > 0 || publicKeys.length > 1) {
    throw new QuorateError('hsm-key-ambiguous', `the HSM token has several keys labelled ${label}`, {
      hint: 'Find out which HSM key the node uses, and remove the others.',
    });
  }
  const { flags } = key;
  const [publicKey] = publicKeys;
  const point = publicKey === undefined ? undefined : await session.pointP256(publicKey);
  // Some tokens do not report whether a key was ever extractable, so check only the reported flags.
  const neverLeftToken = flags.extractable !== true && flags.neverExtractable !== false && flags.local !== false;
  if (point === undefined || !neverLeftToken || flags[use] === false) {
    throw new QuorateError('hsm-key-unfit', `the key ${label} was not created by quorate on this HSM token`, {
      hint: 'Use a non-extractable P-256 key that was generated on the token. Check the key with quorate hsm inspect.',
    });
  }
  return { key, point };
}
