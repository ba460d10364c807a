import type { OpenPgp } from '../../core/openpgp/openpgp.ts';

/** What ceremonies need of OpenPGP and of the clock. */
export interface CeremonyDependencies extends Pick<OpenPgp, 'checkPublicKey' | 'discardedKey' | 'encryptToKey'> {
  now(): Date;
}
