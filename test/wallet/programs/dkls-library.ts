import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

/*
 * The parts of the DKLs23 library that dkls-node.ts uses. They are declared here because the library is opt-in (see
 * CONTRIBUTING.md), and the type check has to pass without it.
 */

export const DKLS_PACKAGE = join(
  import.meta.dirname,
  '../../../.setup/dkls/node_modules/@silencelaboratories/dkls-wasm-ll-node',
);

export interface Message {
  readonly payload: Uint8Array;
  readonly to_id: number | undefined;
}

export interface Keyshare {
  readonly partyId: number;
  readonly publicKey: Uint8Array;
  toBytes(): Uint8Array;
}

export interface KeygenSession {
  createFirstMessage(): Message;
  calculateChainCodeCommitment(): Uint8Array;
  handleMessages(messages: Message[], chainCodeCommitments?: Uint8Array[]): Message[];
  keyshare(): Keyshare;
}

interface SignSession {
  createFirstMessage(): Message;
  handleMessages(messages: Message[]): Message[];
  lastMessage(digest: Uint8Array): Message;
  combine(messages: Message[]): Uint8Array[];
}

interface Dkls {
  readonly Message: new (payload: Uint8Array, from: number, to?: number) => Message;
  readonly Keyshare: { fromBytes(bytes: Uint8Array): Keyshare };
  readonly KeygenSession: {
    new (participants: number, threshold: number, partyId: number): KeygenSession;
    initKeyRotation(keyshare: Keyshare): KeygenSession;
  };
  readonly SignSession: new (keyshare: Keyshare, path: string) => SignSession;
}

export function loadDkls(): Dkls {
  if (!existsSync(DKLS_PACKAGE)) throw new Error('the DKLs23 library is not installed: see CONTRIBUTING.md');
  return createRequire(import.meta.url)(DKLS_PACKAGE) as Dkls;
}
