import type { RecordLine } from '../../record/events.ts';

/** The code of the `check` event that records a sent invitation. */
export const INVITATION_CHECK_CODE = 'invitation';

/** An invitation that this ceremony has sent, in this session or an earlier one. */
export interface SentCeremonyInvitation {
  readonly digest: string;
  readonly give: string;
  /** The step's ID. */
  readonly step: string;
  readonly nonce: string;
  /** The namespace whose seal it concerns; empty for the cluster's seal. */
  readonly namespace: string;
  /** The index of its line in the record. */
  readonly index: number;
}

export function listSentCeremonyInvitations(events: readonly RecordLine[]): readonly SentCeremonyInvitation[] {
  return events.flatMap((line, index) => {
    if (line.event !== 'check' || line.code !== INVITATION_CHECK_CODE || line.facts === undefined) return [];
    const [digest, give, step, nonce, namespace] = ['digest', 'give', 'step', 'nonce', 'namespace'].map((name) =>
      String(line.facts?.[name] ?? ''),
    ) as [string, string, string, string, string];
    return [{ digest, give, step, nonce, namespace, index }];
  });
}
