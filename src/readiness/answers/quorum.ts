import { type EvidencePolicy, explainStaleEvidence } from '../../core/evidence.ts';
import { type Answer, answerNo, answerUnknown, answerYes, citeEvidence } from './answer.ts';

/** A group of custodians, any `threshold` of whom can open a seal or a backup. */
export interface Quorum {
  /** As a noun phrase: `the shares of prod-eu`. */
  readonly name: string;
  readonly threshold: number;
  readonly members: readonly QuorumMember[];
  /** The number of shares whose holders are unknown. */
  readonly unlisted: number;
  /** The commands that test the members, and that change them. */
  readonly drillCommand: string;
  readonly changeCommand: string;
}

export interface QuorumMember {
  readonly name: string;
  /** Equal for all entries of one person. */
  readonly person: string;
  /** True if the person has left, or has lost the machine with this share. */
  readonly isGone: boolean;
  /** The occasions on which the member showed that their share works. */
  readonly proofs: readonly {
    readonly kind: 'drill' | 'trial-restore';
    readonly time: string;
    /** The name of the evidence in the report. Default: its kind. */
    readonly occasion?: string;
    readonly invalidatedBy?: string | undefined;
  }[];
}

/**
 * Answers whether a threshold of proved shares remains.
 * @param absent the member whose person cannot take part.
 */
export function assessQuorum(quorum: Quorum, policy: EvidencePolicy, absent?: QuorumMember): Answer {
  const { name, threshold, unlisted } = quorum;
  const circumstance = absent === undefined ? '' : `without ${absent.name}, `;
  const present = quorum.members.filter(({ person, isGone }) => !isGone && person !== absent?.person);
  if (present.length + unlisted < threshold) {
    const reason = `${circumstance}${present.length + unlisted} of ${name} can be used, and the threshold is ${threshold}`;
    return answerNo(reason, quorum.changeCommand);
  }
  const findProof = ({ proofs }: QuorumMember) =>
    proofs.find((proof) => explainStaleEvidence(proof, policy) === undefined);
  const evidence = present.flatMap((member) => {
    const proof = findProof(member);
    if (proof === undefined) return [];
    const { occasion = proof.kind.replace('-', ' ') } = proof;
    return citeEvidence(proof.kind, `${occasion} of ${member.name} for ${name}`, proof.time, policy);
  });
  if (evidence.length >= threshold) return answerYes(`a threshold of ${name} is proved`, evidence);
  const gaps = present
    .filter((member) => findProof(member) === undefined)
    .map(({ name: member, proofs: [proof] }) =>
      proof === undefined
        ? `${member} was never tested`
        : `the test of ${member} ${explainStaleEvidence(proof, policy)}`,
    );
  if (unlisted > 0) gaps.push(`${unlisted} not in the roster`);
  return answerUnknown(
    `${circumstance}${evidence.length} of ${name} ${evidence.length === 1 ? 'is' : 'are'} proved, and the threshold is ${threshold}: ${gaps.join('; ')}`,
    quorum.drillCommand,
  );
}

/** Returns the answer for the absence of each member in turn. */
export const assessEachAbsence = (quorum: Quorum, policy: EvidencePolicy): readonly Answer[] =>
  quorum.members.map((member) => assessQuorum(quorum, policy, member));
