/**
 * Returns the token role for a database role's child tokens. It binds them to CIDR ranges, which is not possible
 * without a token role.
 */
export const databaseTokenRoleName = (role: string): string => `quorate-db-${role}`;
