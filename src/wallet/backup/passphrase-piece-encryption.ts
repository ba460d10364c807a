import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { Wallet } from '../shares/share-version-state.ts';
import { createDecryptorFromPem, hpkeEncrypt } from '../shares/hpke.ts';
import type { MpcNode } from '../shares/mpc-node-types.ts';
import { isStatementSignedWithKey, signNodeStatement } from '../shares/sign-and-parse-status-statement.ts';
import type { SignedBackupManifest } from './manifest.ts';

/** Transport of a backup piece from a remote custodian to the restoring node: HPKE, with a new key per invitation. */

const FORMAT = 'quorate-restore-request/1';
const INFO = new TextEncoder().encode(FORMAT);

export interface PassphrasePieceDecryptionRequest {
  readonly nonce: string;
  readonly recipient: string;
  readonly signature: string;
}

/** Both fields are in base64. */
interface EncryptedPiece {
  readonly enc: string;
  readonly ciphertext: string;
}

/**
 * Creates a signed request for backup pieces, and a function that decrypts the replies. The private key is never
 * stored, so the receipts in a record cannot be decrypted after the process exits.
 */
export async function createPassphrasePieceReceiver(
  node: MpcNode,
  backup: SignedBackupManifest,
): Promise<{
  readonly request: PassphrasePieceDecryptionRequest;
  readonly open: (piece: EncryptedPiece) => Promise<Secret>;
}> {
  const decryptor = createDecryptorFromPem(
    generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  );
  const unsigned = { nonce: randomUUID(), recipient: decryptor.key };
  const { signature } = await signNodeStatement(
    FORMAT,
    serialiseRequest(unsigned, backup),
    node.name,
    node.keys.signer,
  );
  const open = async ({ enc, ciphertext }: EncryptedPiece): Promise<Secret> => {
    const encrypted = { enc: Buffer.from(enc, 'base64'), ciphertext: Buffer.from(ciphertext, 'base64') };
    const bytes = await decryptor.open(encrypted, INFO, new TextEncoder().encode(unsigned.nonce));
    try {
      return new Secret(bytes);
    } finally {
      bytes.fill(0);
    }
  };
  return { request: { ...unsigned, signature }, open };
}

/**
 * Verifies the request with the node's current key only: a former key may be stolen.
 * @throws QuorateError `invitation-invalid`.
 */
export function verifyPassphrasePieceRequest(
  wallet: Wallet,
  backup: SignedBackupManifest,
  request: PassphrasePieceDecryptionRequest,
): void {
  const { node } = backup.manifest.header;
  const signed = { node, text: serialiseRequest(request, backup), signature: request.signature };
  if (isStatementSignedWithKey(FORMAT, signed, wallet.nodes.get(node))) return;
  throw new QuorateError(
    'invitation-invalid',
    `the invitation file, which asks you to help restore a backup, was not signed with ${node}'s signing key in your quorate.yaml`,
    {
      hint: 'The invitation may be forged: do not submit your piece of the backup passphrase. If the MPC node has a new signing key, first get the reviewed quorate.yaml from the source that you normally use.',
    },
  );
}

export async function encryptPassphrasePiece(
  { nonce, recipient }: PassphrasePieceDecryptionRequest,
  piece: Secret,
): Promise<EncryptedPiece> {
  const { enc, ciphertext } = await piece.expose((bytes) =>
    hpkeEncrypt(recipient, bytes, INFO, new TextEncoder().encode(nonce)),
  );
  return { enc: Buffer.from(enc).toString('base64'), ciphertext: Buffer.from(ciphertext).toString('base64') };
}

function serialiseRequest(
  { nonce, recipient }: Omit<PassphrasePieceDecryptionRequest, 'signature'>,
  { hash }: SignedBackupManifest,
): string {
  return JSON.stringify({ nonce, recipient, manifest: hash });
}
