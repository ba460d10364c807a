/** The kinds of request that are counted separately for each identity. */
export const REQUEST_KINDS = ['secrets', 'credentials', 'logins', 'refusals'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

interface SpikeBounds {
  /** A ten-minute count up to this never alerts. */
  readonly minRequests: number;
  /** A count above this always alerts, unless the identity typically reaches about as many. */
  readonly maxRequests: number;
  /** Up to this many identities that spike within an hour get separate alerts; further ones are grouped into one. */
  readonly maxSeparateAlerts: number;
}

/**
 * An outage makes logins and refusals spike for many identities at once; it rarely does so for secrets and credentials.
 */
export const SPIKE_THRESHOLD_BOUNDS: Readonly<Record<RequestKind, SpikeBounds>> = {
  secrets: { minRequests: 10, maxRequests: 200, maxSeparateAlerts: 3 },
  credentials: { minRequests: 10, maxRequests: 200, maxSeparateAlerts: 3 },
  logins: { minRequests: 20, maxRequests: 500, maxSeparateAlerts: 1 },
  refusals: { minRequests: 50, maxRequests: 500, maxSeparateAlerts: 1 },
};
