import { createHash, createPublicKey, type KeyObject, verify } from 'node:crypto';
import { join } from 'node:path';
import { secp256k1 } from '@noble/curves/secp256k1.js';

/* Command lines and signature verification for the two MPC node programs. Both need a build. */

export const LIBRARIES = ['frost', 'dkls'] as const;
export type Library = (typeof LIBRARIES)[number];

/** The DKLs23 library is for non-commercial use only, so tests use it only on request (CONTRIBUTING.md). */
export const TESTED_LIBRARIES: readonly Library[] = process.env['QUORATE_TEST_DKLS'] === '1' ? LIBRARIES : ['frost'];

export const SCHEMES: Readonly<Record<Library, string>> = { frost: 'feldman-ed25519', dkls: 'dkls23' };

export const PLATFORM_NODE = join(import.meta.dirname, '../../../dist/examples/platform-node.cjs');

const PROGRAMS: Readonly<Record<Library, string>> = {
  frost: join(import.meta.dirname, '../../../dist/examples/frost-node.cjs'),
  dkls: join(import.meta.dirname, 'dkls-node.ts'),
};

/** The DER of a SubjectPublicKeyInfo, up to the key: Ed25519 (RFC 8410) and compressed secp256k1 (RFC 5480). */
const SPKI_PREFIXES: Readonly<Record<Library, string>> = {
  frost: '302a300506032b6570032100',
  dkls: '3036301006072a8648ce3d020106052b8104000a032200',
};

interface RunOptions {
  /** A folder that all nodes of this run share. The programs create it. */
  readonly mailbox: string;
  readonly timeoutSeconds?: number;
}

export function keygenArgv(
  library: Library,
  options: RunOptions & { readonly node: string; readonly nodes: readonly string[]; readonly threshold: number },
): string[] {
  const { node, nodes, threshold } = options;
  const parameters = ['--node', node, '--nodes', nodes.join(','), '--threshold', String(threshold)];
  return [process.execPath, PROGRAMS[library], 'keygen', ...parameters, ...runArguments(options)];
}

export function refreshArgv(library: Library, options: RunOptions): string[] {
  return [process.execPath, PROGRAMS[library], 'refresh', ...runArguments(options)];
}

export interface ReshareOptions extends RunOptions {
  readonly dealers: readonly string[];
  readonly nodes: readonly string[];
  readonly threshold: number;
  /** For a node without a share, which runs without `node boot`. */
  readonly joining?: { readonly node: string; readonly publicKey: string };
}

/** Only the FROST node reshares. */
export function reshareArgv(options: ReshareOptions): string[] {
  const { dealers, nodes, threshold, joining } = options;
  const parameters = ['--dealers', dealers.join(','), '--nodes', nodes.join(','), '--threshold', String(threshold)];
  const identity = joining === undefined ? [] : ['--node', joining.node, '--public-key', joining.publicKey];
  return [process.execPath, PROGRAMS.frost, 'reshare', ...parameters, ...identity, ...runArguments(options)];
}

/** @param message hexadecimal (see `encodeMessage`), or `challenge`. */
export function signArgv(
  library: Library,
  message: string,
  options: RunOptions & { readonly signers?: readonly string[] },
): string[] {
  const signers = options.signers === undefined ? [] : ['--signers', options.signers.join(',')];
  return [process.execPath, PROGRAMS[library], 'sign', message, ...signers, ...runArguments(options)];
}

export function publicKeyArgv(library: Library): string[] {
  return [process.execPath, PROGRAMS[library], 'public-key'];
}

/** Returns the argument of `sign` for a text: Ed25519 signs the text itself, and ECDSA its SHA-256. */
export function encodeMessage(library: Library, text: string): string {
  return library === 'frost' ? Buffer.from(text).toString('hex') : createHash('sha256').update(text).digest('hex');
}

/** Verifies the signature of `encodeMessage(library, text)` with OpenSSL. Key and signature are hexadecimal. */
export function verifySignature(library: Library, publicKey: string, text: string, signature: string): boolean {
  const key = { key: importKey(library, publicKey), dsaEncoding: 'ieee-p1363' } as const;
  return verify(library === 'frost' ? null : 'sha256', Buffer.from(text), key, fromHex(signature));
}

/** Verifies the output of `sign challenge`. All values are hexadecimal. */
export function verifyChallenge(library: Library, publicKey: string, challenge: string, signature: string): boolean {
  if (library === 'frost') return verify(null, fromHex(challenge), importKey(library, publicKey), fromHex(signature));
  // node:crypto always hashes the message, and the challenge is already the digest.
  return secp256k1.verify(fromHex(signature), fromHex(challenge), fromHex(publicKey), { prehash: false });
}

function runArguments({ mailbox, timeoutSeconds }: RunOptions): string[] {
  return ['--mailbox', mailbox, ...(timeoutSeconds === undefined ? [] : ['--timeout', String(timeoutSeconds)])];
}

function importKey(library: Library, publicKey: string): KeyObject {
  return createPublicKey({ key: fromHex(SPKI_PREFIXES[library] + publicKey), format: 'der', type: 'spki' });
}

function fromHex(hex: string): Buffer {
  return Buffer.from(hex.trim(), 'hex');
}
