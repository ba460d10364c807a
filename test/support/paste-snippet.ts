/** Follows init's instruction for quorate.yaml to the letter. `printed` is the output that has it. */
export function pasteSnippet(config: string, printed: string): string {
  const [, instruction = '', snippet = ''] = /To log in from now on,([^]*?):\n\n([^]*?)(?:\n\n|$)/.exec(printed) ?? [];
  const [, after] = /after\s+line\s+(\d+)/.exec(instruction) ?? [];
  const [, first, last = first] = /replace\s+lines?\s+(\d+)(?:\s+to\s+(\d+))?/.exec(instruction) ?? [];
  const lines = config.split('\n');
  if (after !== undefined) return lines.toSpliced(Number(after), 0, snippet).join('\n');
  if (first === undefined) throw new Error(`no instruction for quorate.yaml in:\n${printed}`);
  return lines.toSpliced(Number(first) - 1, Number(last) - Number(first) + 1, snippet).join('\n');
}
