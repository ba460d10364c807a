import type { ServerProduct } from '../../vault/cluster/server-product.ts';

/**
 * Lists ways to write a name that the server matches without regard to case. Policy paths are case-sensitive, so a rule
 * for the name as stored does not cover the others: all in upper case, or only the last letter, which keeps a prefix.
 */
export function listNameCaseVariants(name: string): readonly string[] {
  const lastLetterChanged = name.replace(/[a-z](?=[^a-z]*$)/i, (letter) =>
    letter === letter.toLowerCase() ? letter.toUpperCase() : letter.toLowerCase(),
  );
  return [...new Set([name, name.toLowerCase(), name.toUpperCase(), lastLetterChanged])];
}

/** OpenBao converts a policy's name to lower case before it checks the ACL; Vault does so afterwards. */
export function listPolicyCaseVariants(name: string, flavour: ServerProduct): readonly string[] {
  return flavour === 'vault' ? listNameCaseVariants(name) : [name];
}
