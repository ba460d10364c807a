import type { CeremonyStep } from '../../engine/ceremony-kind.ts';
import { readRecordedShareDecryptions, collectShareDecryptionProofs } from '../../shares/confirm-share-decryption.ts';
import { getIssuedSharePath } from './initialise.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';

/**
 * Has every custodian decrypt their share and report its fingerprint. This finds an unreadable share while the cluster
 * is still empty and starting over is cheap. All shares are required, not only a threshold.
 */
export function verifyIssuedSharesStep(script: InitScript): CeremonyStep {
  return {
    id: 'prove',
    title: `all ${script.shares} custodians decrypt their share and enter its fingerprint`,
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
