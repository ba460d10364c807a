import { isCollection, isMap, isNode, isPair, isScalar, parseDocument as parse } from 'yaml';
import { renderYaml } from './yaml.ts';
import { QuorateError } from '../errors.ts';

/**
 * Appends the entries of `addition` to the map or list at `path`. `text` must be valid for `parseYamlDocument`.
 * Existing lines are preserved, unless the collection is in flow style ({ } or [ ]).
 */
export function appendYaml(text: string, path: readonly string[], addition: object): string {
  const appended = appendEntries(text, path, addition);
  const hasOnlyCrlf = text.includes('\r\n') && !/(?<!\r)\n/.test(text);
  return hasOnlyCrlf ? appended.replaceAll(/\r?\n/g, '\r\n') : appended;
}

function appendEntries(text: string, path: readonly string[], addition: object): string {
  const document = parse(text, { version: '1.2', schema: 'core' });
  const collection = path.length === 0 ? document.contents : document.getIn(path, true);
  if (!isCollection(collection) || collection.range === null || collection.range === undefined) {
    throw new QuorateError('bug', `no YAML map or list to append to at ${path.join('.')}`);
  }
  const last = collection.items.at(-1);
  const end = getEndOffset(isPair(last) ? (getEndOffset(last.value) === undefined ? last.key : last.value) : last);
  if (collection.flow === true || end === undefined) {
    const additionNode = document.createNode(addition);
    if (isCollection(additionNode)) for (const item of additionNode.items) collection.add(item);
    return document.toString({ lineWidth: 0 });
  }
  const start = collection.range[0];
  const indent = ' '.repeat(start - (text.lastIndexOf('\n', start - 1) + 1));
  const lines = renderYaml(addition)
    .trimEnd()
    .split('\n')
    .map((line) => (line === '' ? '' : `${indent}${line}`));
  // The last value may have a trailing comment.
  const contentEnd = text.slice(0, end).trimEnd().length;
  const newline = text.indexOf('\n', contentEnd);
  const [before, after] = newline < 0 ? [`${text}\n`, ''] : [text.slice(0, newline + 1), text.slice(newline + 1)];
  return `${before}${lines.join('\n')}\n${after}`;
}

/** Replaces the scalar at `path` and preserves every other byte. Returns undefined if there is no scalar at `path`. */
export function replaceYamlString(text: string, path: readonly string[], value: string): string | undefined {
  const scalar = parse(text, { version: '1.2', schema: 'core' }).getIn(path, true);
  if (!isScalar(scalar) || scalar.range === null || scalar.range === undefined) return undefined;
  const [start] = scalar.range;
  const end = start + text.slice(start, scalar.range[1]).trimEnd().length;
  return `${text.slice(0, start)}'${value.replaceAll("'", "''")}'${text.slice(end)}`;
}

/** Reports whether the document has an entry at `path`. */
export function hasYamlEntry(text: string, path: readonly string[]): boolean {
  return parse(text, { version: '1.2', schema: 'core' }).hasIn(path);
}

function getEndOffset(node: unknown): number | undefined {
  if (!isNode(node)) return undefined;
  if (isMap(node) && node.items.length === 0 && node.flow !== true) return undefined;
  return node.range?.[1];
}
