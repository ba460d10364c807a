import { randomUUID } from 'node:crypto';
import { apiCall } from '../../vault/api/commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from '../preflight/findings.ts';

const CODE = 'seal-encrypts';

/** What has to be done before a server can store another key, or make a snapshot. */
export const SEAL_UNAVAILABLE_HINT =
  "Make the seal's HSM or key service available again. If one of several HSMs stays offline, lower encrypt_min (the number of HSMs needed to encrypt) in the seal stanza, never below the seal's threshold, and restart the peers one by one.";

type SealTrial =
  | { readonly result: 'encrypts' }
  /** `why` is in the server's words. */
  | { readonly result: 'fails' | 'unknown'; readonly why: string };

/**
 * Has the seal of a server on Raft storage encrypt a value now. This says nothing about decryption: several HSMs can
 * open a server that cannot encrypt without all of them, and a replaced key encrypts but opens nothing.
 */
export async function testAutoUnsealEncryption(session: PeerSession): Promise<SealTrial> {
  // The first request of a joining peer. Vault caches the encrypted challenge by id, and would answer a known id
  // without its seal (2.0.1).
  const body = { server_id: `quorate-${randomUUID()}` };
  const { status, errors } = await session.inNamespace('').request(...apiCall('raftBootstrapChallenge'), body);
  if (status === 200) return { result: 'encrypts' };
  return { result: status === 500 ? 'fails' : 'unknown', why: errors.join('; ') || `status ${status}` };
}

/** That a rotation under a seal of its own will not fail at its end, when people have given their shares. */
export async function checkSealCanEncrypt(session: PeerSession): Promise<PreflightFinding> {
  const trial = await testAutoUnsealEncryption(session);
  if (trial.result === 'encrypts') return passedCheck(CODE, 'the seal can encrypt');
  if (trial.result === 'unknown')
    return preflightNotice(CODE, `Could not check whether the seal can encrypt: ${trial.why}`);
  return failedCheck(CODE, `the seal of ${session.peer.name} cannot encrypt: ${trial.why}`, SEAL_UNAVAILABLE_HINT);
}
