/** The kinds of request that are counted separately for each identity. */
export const REQUEST_KINDS = ['secrets', 'credentials', 'logins', 'refusals'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

interface SpikeBounds {
  /** A ten-minute count up to this never alerts. */
  readonly floor: number;
  /** A count above this always alerts, unless the identity typically reaches about as many. */
  readonly gross: number;
  /** Up to this many identities that spike within an hour get separate alerts; further ones are grouped into one. */
  readonly alone: number;
}

/**
 * An outage makes logins and refusals spike for many identities at once; it rarely does so for secrets and credentials.
 */
export const SPIKE_THRESHOLD_BOUNDS: Readonly<Record<RequestKind, SpikeBounds>> = {
  secrets: { floor: 10, gross: 200, alone: 3 },
  credentials: { floor: 10, gross: 200, alone: 3 },
  logins: { floor: 20, gross: 500, alone: 1 },
  refusals: { floor: 50, gross: 500, alone: 1 },
};
