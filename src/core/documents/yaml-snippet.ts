import { isMap, isNode, isScalar, type Pair, parseDocument, type YAMLMap } from 'yaml';
import { renderYaml } from './yaml.ts';
import { QuorateError } from '../errors.ts';

/** Lines for a YAML file that work when they are pasted unchanged, and the instruction that says where. */
export interface YamlSnippet {
  readonly instruction: string;
  readonly lines: readonly string[];
}

/** Builds the snippet that sets `key` in the map at `path`, in the indentation and style of the file's `text`. */
export function buildYamlSnippet(
  file: string,
  text: string,
  path: readonly string[],
  key: string,
  settings: object,
): YamlSnippet {
  const entry = parseDocument(text).getIn(path, true);
  if (!isMap(entry)) throw new QuorateError('bug', `${file} has no map at ${path.join('.')}`);
  const lineAt = (offset: number): number => text.slice(0, offset).split('\n').length;
  const lineStart = (offset: number): number => text.lastIndexOf('\n', offset - 1) + 1;
  const replace = (start: number, end: number, lines: readonly string[]): YamlSnippet => {
    const [first, last] = [lineAt(start), lineAt(end)];
    return {
      instruction: `replace ${first === last ? `line ${first}` : `lines ${first} to ${last}`} of ${file} with`,
      lines,
    };
  };
  const existing = findRange(entry, key, text);
  const [start] = getNodeRange(entry.items[0]?.key);

  if (entry.flow === true) {
    const members = Object.entries(settings).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
    const [from, to] = existing ?? [start, start];
    const [rest = ''] = text.slice(to).split(/\r?\n/);
    const flow = `${key}: { ${members.join(', ')} }${existing === undefined ? ', ' : ''}`;
    return replace(from, to, [`${text.slice(lineStart(from), from)}${flow}${rest}`]);
  }
  const indent = ' '.repeat(start - lineStart(start));
  const lines = renderYaml({ [key]: settings })
    .trimEnd()
    .split('\n')
    .map((line) => `${indent}${line}`);
  if (existing !== undefined) return replace(...existing, lines);
  return { instruction: `paste this into ${file} after line ${lineAt(start) - 1}, under ${path.at(-1) ?? ''}`, lines };
}

/** Returns the offsets of an entry, from its key to the last character of its value. */
function findRange({ items }: YAMLMap, name: string, text: string): readonly [number, number] | undefined {
  const pair = items.find(({ key }: Pair) => isScalar(key) && key.value === name);
  if (pair === undefined) return undefined;
  // A block's own range includes the comments that follow it.
  const last = isMap(pair.value) && pair.value.flow !== true ? pair.value.items.at(-1)?.value : pair.value;
  return [getNodeRange(pair.key)[0], text.slice(0, getNodeRange(last)[1]).trimEnd().length];
}

function getNodeRange(node: unknown): readonly [number, number, number] {
  if (isNode(node) && node.range !== null && node.range !== undefined) return node.range;
  throw new QuorateError('bug', 'a parsed YAML node has no position');
}
