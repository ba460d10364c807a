import type { ServerProduct } from '../../vault/cluster/server-product.ts';

/**
 * Lists spellings of a name that the server matches case-insensitively. Policy paths are case-sensitive, so a rule for
 * the stored name does not cover the variants: all upper case, or only the last letter changed, which preserves a
 * prefix.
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
