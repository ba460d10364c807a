import { explainStaleEvidence } from '../../core/evidence.ts';
import { type Facts, isUnreadable } from '../facts/facts.ts';
import { type Answer, answerNo, answerUnknown, answerYes, citeEvidence } from './answer.ts';

/**
 * Answers whether a current recovery kit outlives the folder with quorate.yaml.
 * @param lostRegion a region that is lost as well.
 */
export function assessKit({ kit, config, policy }: Facts, lostRegion?: string): Answer {
  const location = config.readiness.kit;
  if (location === undefined)
    return answerUnknown(
      'quorate.yaml names no recovery kit under readiness.kit',
      'quorate kit DIR # and set readiness.kit to DIR',
    );
  const next = 'quorate kit';
  const afterEdit = `${next} # after you edit quorate.yaml`;
  if (kit === undefined) return answerNo(`${location.folder} has no recovery kit`, next);
  if (isUnreadable(kit)) return answerUnknown(`the recovery kit cannot be read: ${kit.problem}`, next);
  const invalidatedBy = kit.problems.length === 0 ? undefined : kit.problems.slice(0, 3).join(', and ');
  const stale = explainStaleEvidence({ kind: 'kit', time: kit.time, invalidatedBy }, policy);
  if (stale !== undefined) return answerUnknown(`the recovery kit ${stale}`, next);
  if (!kit.isOffDisk)
    return answerUnknown(
      'the recovery kit is on the same file system as quorate.yaml; set readiness.kit to other storage',
      afterEdit,
    );
  if (lostRegion !== undefined && (kit.region ?? lostRegion) === lostRegion)
    return answerUnknown('the recovery kit is not known to be in another region; set readiness.kit.region', afterEdit);
  return answerYes('from the recovery kit', [citeEvidence('kit', `recovery kit ${kit.folder}`, kit.time, policy)]);
}
