import type { CeremonyStep } from '../../engine/ceremony-kind.ts';
import { readRecordedShareDecryptions, collectShareDecryptionProofs } from '../../shares/confirm-share-decryption.ts';
import { getIssuedSharePath } from './initialise.ts';
import type { InitScript } from './script.ts';

/**
 * Every custodian decrypts their share and gives its fingerprint. A share that nobody can read is found here,
 * while the cluster is empty and starting over costs nothing. All n are needed, not only the threshold.
 */
export function verifyIssuedSharesStep(script: InitScript): CeremonyStep {
  return {
    id: 'prove',
    title: `all ${script.shares} custodians decrypt their share and give its fingerprint`,
    who: 'custodians',
    done(run) {
      const proofs = readRecordedShareDecryptions(run.events);
      return script.custodians.every(({ name }) => proofs.has(name));
    },
    async run(run) {
      const issued = script.custodians.map(({ name, ssh }) => ({
        name,
        ssh: ssh?.fingerprint,
        file: getIssuedSharePath(script, name),
        single: script.shares === 1,
        generation: 1,
      }));
      await collectShareDecryptionProofs(run, issued, () => readRecordedShareDecryptions(run.events));
    },
  };
}
