import type { SimulatedCustodian } from '../../local-cluster/simulated-custodians.ts';
import type { ScenarioTranscript } from '../scenario/transcript.ts';

/** The context of the wallet steps: running clusters and simulated people. */
export interface WalletScenarioContext {
  readonly directory: string;
  /** The address of each cluster, by region. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly people: readonly SimulatedCustodian[];
  readonly transcript: ScenarioTranscript;
  readonly signal: AbortSignal;
}
