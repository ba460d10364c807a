import type { Finding } from '../../core/finding.ts';

/** An aspect of the edge that this run did not test. It has neither passed nor failed. */
export interface Untested {
  readonly code: string;
  readonly text: string;
  /** The way to test it, if the check can. */
  readonly hint?: string;
}

export interface Report {
  readonly findings: readonly Finding[];
  readonly untested?: readonly Untested[];
}

export const REGENERATE_HINT =
  'Compare the running haproxy.cfg and the listeners with the output of quorate deploy haproxy.';
