import type { MadeUpCustodian } from '../custodians.ts';
import type { Transcript } from '../scenario/transcript.ts';

/** The surroundings of the steps: running clusters and made-up people. */
export interface Scene {
  readonly directory: string;
  /** The address of each cluster, by region. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly people: readonly MadeUpCustodian[];
  readonly transcript: Transcript;
  readonly signal: AbortSignal;
}
