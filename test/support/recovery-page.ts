import { randomUUID } from 'node:crypto';
import { expect } from 'vitest';
import { readTracked } from '../structure/source-tree.ts';
import { callPeer, leaderIndex, type LiveCluster } from './cluster.ts';
import { at } from './http.ts';
import { waitUntil } from './wait.ts';

/** Returns the section of a page of the manual that has this heading. */
export function readSection(heading: string, page = 'docs/recovery.md'): string {
  const section = readTracked(page)
    .split(/^#{1,2} (?=[A-Z])/m)
    .find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
  return section;
}

/**
 * Returns the arguments of each command in a section's shell examples that starts with `program`.
 * @param values replace the words that are placeholders.
 */
export function readCommands(
  section: string,
  values: Readonly<Record<string, string>> = {},
  program = 'quorate',
): readonly (readonly string[])[] {
  return [...section.matchAll(/```sh\n(.*?)```/gs)]
    .flatMap(([, example = '']) => example.split('\n'))
    .filter((line) => line.startsWith(`${program} `))
    .map((line) =>
      [...line.replace(/ #.*/, '').matchAll(/"([^"]*)"|\S+/g)]
        .slice(1)
        .map(([word, quoted]) => quoted ?? values[word] ?? word),
    );
}

/** Writes a value at the active node and reads it back. The cubbyhole needs no mount and no policy. */
export async function expectServing(
  live: Pick<LiveCluster, 'cluster' | 'rootToken'>,
  token = live.rootToken,
): Promise<void> {
  const active = await waitUntil('a peer is active', () => leaderIndex(live.cluster));
  const body = { value: randomUUID() };
  const written = await callPeer(live.cluster, active, 'POST', 'cubbyhole/serving', { token, body });
  const read = await callPeer(live.cluster, active, 'GET', 'cubbyhole/serving', { token });
  expect([written.status, at(read.body, 'data')]).toEqual([204, body]);
}
