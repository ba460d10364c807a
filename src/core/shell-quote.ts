/** Quotes an argument for a command line that users copy into a shell. Control characters become `?`. */
export function quoteShellWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  return `'${text.replace(/[\p{C}\u2028\u2029]/gu, '?').replaceAll("'", "'\\''")}'`;
}
