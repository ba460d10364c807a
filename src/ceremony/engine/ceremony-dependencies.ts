import type { OpenPgp } from '../../core/openpgp/openpgp.ts';

/** The OpenPGP functions and the clock that ceremonies depend on. */
export interface CeremonyDependencies extends Pick<OpenPgp, 'checkPublicKey' | 'discardedKey' | 'encryptToKey'> {
  now(): Date;
}
