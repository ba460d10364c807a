import type { ServerProduct } from '../../vault/cluster/server-product.ts';

/**
 * Lists spellings of a name that the server matches case-insensitively. Policy paths are case-sensitive, so a rule for
 * the stored name does not cover the variants: all upper case, or only the last letter changed, which preserves a
 * prefix.
 */
export function listNameCaseVariants(name: string): readonly string[] {
  const characters = Array.from(name);
  const last = characters.findLastIndex((character) => swapCase(character) !== character);
  const lastLetterChanged = characters.map((one, index) => (index === last ? swapCase(one) : one)).join('');
  return [...new Set([name, name.toLowerCase(), name.toUpperCase(), lastLetterChanged])];
}

/** Swaps a letter's case, unless the server would then read another name, as with `ß` and `SS`. */
function swapCase(character: string): string {
  const lower = character.toLowerCase();
  const swapped = character === lower ? character.toUpperCase() : lower;
  return swapped.toLowerCase() === lower ? swapped : character;
}

/** OpenBao converts a policy's name to lower case before it checks the ACL; Vault does so afterwards. */
export function listPolicyCaseVariants(name: string, flavour: ServerProduct): readonly string[] {
  return flavour === 'vault' ? listNameCaseVariants(name) : [name];
}
