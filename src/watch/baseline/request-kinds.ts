/** What is counted of an identity, each by itself. */
export const REQUEST_KINDS = ['secrets', 'credentials', 'logins', 'refusals'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

interface SpikeBounds {
  /** So many in ten minutes are never worth an alert. */
  readonly floor: number;
  /** So many always are, but of identities that do as much every day. */
  readonly gross: number;
  /** So many identities are told of one by one when they stand out within an hour; more are one alert. */
  readonly alone: number;
}

/** Logins and refusals stand out together when something is down; secrets and credentials hardly do. */
export const SPIKE_THRESHOLD_BOUNDS: Readonly<Record<RequestKind, SpikeBounds>> = {
  secrets: { floor: 10, gross: 200, alone: 3 },
  credentials: { floor: 10, gross: 200, alone: 3 },
  logins: { floor: 20, gross: 500, alone: 1 },
  refusals: { floor: 50, gross: 500, alone: 1 },
};
