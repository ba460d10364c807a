/** Which header tells one write that is sent again from two: the servers can show it in their audit logs. */
export const IDEMPOTENCY_HEADER = 'Idempotency-Key';
