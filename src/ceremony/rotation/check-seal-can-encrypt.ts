import { randomUUID } from 'node:crypto';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from '../preflight/findings.ts';

const CODE = 'seal-encrypts';

/** Hint for a seal that cannot encrypt, which prevents storing a new key or taking a snapshot. */
export const SEAL_UNAVAILABLE_HINT =
  "Make the seal's HSM or key service available again. If one of several HSMs stays offline, lower encrypt_min (the number of HSMs needed to encrypt) in the seal stanza, never below the seal's threshold, and restart the peers one by one.";

type SealTestResult =
  | { readonly result: 'encrypts' }
  /** `why` is the server's error text. */
  | { readonly result: 'fails' | 'unknown'; readonly why: string };

/**
 * Makes the seal of a Raft server encrypt a value. This does not test decryption: a multi-HSM seal may unseal with
 * fewer HSMs than it needs to encrypt, and a replaced key encrypts but cannot unseal.
 */
export async function testAutoUnsealEncryption(session: PeerSession): Promise<SealTestResult> {
  // This is the first request of a joining peer. Use a random ID: Vault caches the encrypted challenge by ID, and would
  // answer a known one without using its seal (2.0.1).
  const body = { server_id: `quorate-${randomUUID()}` };
  const { status, errors } = await session.inNamespace('').request(...apiCall('raftBootstrapChallenge'), body);
  if (status === 200) return { result: 'encrypts' };
  return { result: status === 500 ? 'fails' : 'unknown', why: errors.join('; ') || `status ${status}` };
}

/** Checks that the auto-unseal seal can encrypt, so that a rotation does not fail after the shares are submitted. */
export async function checkSealCanEncrypt(session: PeerSession): Promise<PreflightFinding> {
  const sealTest = await testAutoUnsealEncryption(session);
  if (sealTest.result === 'encrypts') return passedCheck(CODE, 'the seal can encrypt');
  if (sealTest.result === 'unknown')
    return preflightNotice(CODE, `Could not check whether the seal can encrypt: ${sealTest.why}`);
  return failedCheck(CODE, `the seal of ${session.peer.name} cannot encrypt: ${sealTest.why}`, SEAL_UNAVAILABLE_HINT);
}
