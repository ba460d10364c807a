import type { OpenPgp } from '../core/openpgp/openpgp.ts';

/** What ceremonies need of OpenPGP and of the clock. */
export interface CeremonyTools extends Pick<OpenPgp, 'checkPublicKey' | 'discardedKey' | 'encryptToKey'> {
  now(): Date;
}
