import type { Finding } from '../../core/diagnostic-finding.ts';

/** An aspect of the edge that this run did not test. It has neither passed nor failed. */
export interface UntestedProxyFeature {
  readonly code: string;
  readonly text: string;
  /** How to test it, if this command can. */
  readonly hint?: string;
}

export interface EdgeProxyCheckReport {
  readonly findings: readonly Finding[];
  readonly untested?: readonly UntestedProxyFeature[];
}

export const INCONCLUSIVE_PROBE_HINT =
  'Check that HAProxy and the servers are responding and not rate-limiting this machine, then run the check again.';

export const HAPROXY_CONFIG_DRIFT_HINT =
  'Compare the running haproxy.cfg and the listeners with the output of quorate deploy haproxy.';
