import { type EvidenceKind, type EvidencePolicy, getEvidenceExpiry } from '../../core/evidence.ts';

export interface CitedEvidence {
  /** `live` is a server's response to this run. */
  readonly kind: EvidenceKind | 'live';
  readonly description: string;
  readonly time: string;
  readonly expires?: string;
}

/** The answer to one question of the form: would we recover from this loss? */
export interface Answer {
  readonly survives: 'yes' | 'no' | 'unknown' | 'not applicable';
  readonly reason: string;
  readonly evidence: readonly CitedEvidence[];
  /** For no and unknown: the command that leads towards yes. */
  readonly next?: string;
}

export const answerYes = (reason: string, evidence: readonly CitedEvidence[]): Answer => ({
  survives: 'yes',
  reason,
  evidence,
});
export const answerNo = (reason: string, next: string): Answer => ({ survives: 'no', reason, evidence: [], next });
export const answerUnknown = (reason: string, next: string): Answer => ({
  survives: 'unknown',
  reason,
  evidence: [],
  next,
});
export const answerNotApplicable = (reason: string): Answer => ({ survives: 'not applicable', reason, evidence: [] });

export const isGap = ({ survives }: Pick<Answer, 'survives'>): boolean => survives === 'no' || survives === 'unknown';

export function citeEvidence(
  kind: EvidenceKind,
  description: string,
  time: string,
  policy: EvidencePolicy,
): CitedEvidence {
  return {
    kind,
    description,
    time: new Date(time).toISOString(),
    expires: getEvidenceExpiry(kind, time, policy).toISOString(),
  };
}

export const citeLiveState = (description: string, { now }: EvidencePolicy): CitedEvidence => ({
  kind: 'live',
  description,
  time: now.toISOString(),
});

/** Combines the conditions of one recovery: the worst gap, or else yes with the evidence of all conditions. */
export function requireAll(reason: string, conditions: readonly Answer[]): Answer {
  const gap = conditions.find(({ survives }) => survives === 'no') ?? conditions.find(isGap);
  const evidence = new Map(conditions.flatMap((one) => one.evidence).map((one) => [one.description, one]));
  return gap ?? answerYes(reason, [...evidence.values()]);
}

/** Chooses among alternative recoveries: the first yes, or else the first unknown, or else the first alternative. */
export function chooseBest(first: Answer, ...others: readonly Answer[]): Answer {
  const alternatives = [first, ...others];
  return (
    alternatives.find(({ survives }) => survives === 'yes') ??
    alternatives.find(({ survives }) => survives === 'unknown') ??
    first
  );
}

/** Puts a circumstance before the reason of a gap. */
export function explainGap(circumstance: string, answer: Answer): Answer {
  return isGap(answer) ? { ...answer, reason: `${circumstance}, and ${answer.reason}` } : answer;
}
