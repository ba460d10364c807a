/** The header that distinguishes a resent write from a second write. Servers can include it in their audit logs. */
export const IDEMPOTENCY_HEADER = 'Idempotency-Key';
