/** Escapes text for literal use in a regular expression. Node 22 has no `RegExp.escape`. */
export const escapeRegExp = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|/]/g, String.raw`\$&`);
