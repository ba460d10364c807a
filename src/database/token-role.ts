/** Returns the token role for a database role's child tokens. It binds them to networks, which a plain child cannot be. */
export const databaseTokenRoleName = (role: string): string => `quorate-db-${role}`;
