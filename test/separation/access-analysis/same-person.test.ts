import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  globCovers,
  groupIdentitiesThatMayBeOneClient,
  type LoginConstraints,
  globsOverlap,
  NamesGroupedByPerson,
} from '../../../src/separation/access-analysis/identity-matching.ts';

const login = (name: string, marks: LoginConstraints) => ({ name, marks });
const together = (...logins: ReturnType<typeof login>[]): string[] =>
  groupIdentitiesThatMayBeOneClient(logins, () => true)
    .sets.map((set) =>
      set
        .map(({ name }) => name)
        .sort()
        .join(' '),
    )
    .sort();

describe('logins that can be one somebody', () => {
  it.each<[string, LoginConstraints, LoginConstraints, boolean]>([
    ['different subjects', { sub: ['a'] }, { sub: ['b'] }, false],
    ['lists that have one in common', { sub: ['a', 'b'] }, { sub: ['b', 'c'] }, true],
    ['a glob', { repository: ['org/*'] }, { repository: ['org/app'] }, true],
    ['globs that meet', { repository: ['org/*'] }, { repository: ['*/app'] }, true],
    ['globs that do not', { repository: ['org/*'] }, { repository: ['other/*'] }, false],
    ['what one of them leaves open', { repository: ['org/app'], ref: ['main'] }, { repository: ['org/app'] }, true],
    ['marks of different kinds', { repository: ['org/app'] }, { ref: ['main'] }, true],
    [
      'one mark that differs among several',
      { repository: ['org/app'], sub: ['a'] },
      { repository: ['org/app'], sub: ['b'] },
      false,
    ],
    ['nothing at all', {}, { sub: ['a'] }, true],
  ])('%s', (_, one, other, expected) => {
    expect(together(login('1', one), login('2', other))).toEqual(
      expected ? expect.arrayContaining(['1 2']) : ['1', '2'],
    );
  });

  it('are not one through a third that both can be', () => {
    expect(together(login('a', { sub: ['a'] }), login('b', { sub: ['b'] }), login('any', {}))).toEqual([
      'a any',
      'any b',
    ]);
    const globs = [login('all', { r: ['org/*'] }), login('a', { r: ['org/a*'] }), login('b', { r: ['org/b*'] })];
    expect(together(...globs)).not.toContain('a all b');
    expect(together(...globs)).toEqual(expect.arrayContaining(['a all', 'all b']));
  });

  it('are found in whatever order, whenever one set of values lets in all of them', () => {
    const value = fc.constantFrom('a', 'b', 'ab', 'a*', '*b', '*');
    const marks = fc.dictionary(fc.constantFrom('x', 'y', 'z'), fc.uniqueArray(value, { minLength: 1, maxLength: 2 }));
    const values = ['a', 'b', 'ab', 'aab', 'abb', 'c'];
    const lets = (one: LoginConstraints, who: Readonly<Record<string, string>>): boolean =>
      Object.entries(one).every(([mark, globs]) =>
        globs.some((glob) => new RegExp(`^${glob.replaceAll('*', '.*')}$`).test(who[mark] ?? '')),
      );
    fc.assert(
      fc.property(fc.array(marks, { minLength: 1, maxLength: 6 }), (all) => {
        const logins = all.map((one, index) => login(index.toString(), one));
        const { sets } = groupIdentitiesThatMayBeOneClient(logins, () => true);
        for (const x of values)
          for (const y of values)
            for (const z of values) {
              const inside = logins.filter((one) => lets(one.marks, { x, y, z }));
              expect(sets.some((set) => inside.every((one) => set.includes(one)))).toBe(true);
            }
      }),
      { numRuns: 200, seed: 20_270_112 },
    );
  });

  it('take steps that grow with their number, where each is somebody of their own', () => {
    const stepsOf = (count: number): number => {
      const people = Array.from({ length: count }, (_, index) => login('p', { somebody: [index.toString()] }));
      return groupIdentitiesThatMayBeOneClient([...people, login('any', {})], (some) => some.length > 1).steps;
    };
    expect(stepsOf(4000)).toBeLessThanOrEqual(4.1 * stepsOf(1000));
  });
});

it('joins names that are known to be of one, in whatever order they come', () => {
  const names = new NamesGroupedByPerson();
  names.join(['a', 'b']);
  names.join(['c', 'd']);
  expect(names.of('a')).not.toBe(names.of('d'));
  names.join(['d', 'b']);
  expect(new Set(['a', 'b', 'c', 'd'].map((name) => names.of(name))).size).toBe(1);
  expect(names.of('e')).toBe('e');
});

const glob = fc.array(fc.constantFrom('a', 'b', '/', '*'), { maxLength: 5 }).map((parts) => parts.join(''));
/** All texts that are long enough to tell two such globs apart. */
const TEXTS = Array.from({ length: 8 }, (_, length) =>
  Array.from({ length: 3 ** length }, (_one, index) =>
    index.toString(3).padStart(length, '0').slice(0, length).replace(/0/g, 'a').replace(/1/g, 'b').replace(/2/g, '/'),
  ),
).flat();

function matches(pattern: string): Set<string> {
  const own = new RegExp(`^${pattern.replaceAll('*', '.*')}$`);
  return new Set(TEXTS.filter((text) => own.test(text)));
}

it('tells whether two globs have a text in common, and whether one has all of the other', () => {
  fc.assert(
    fc.property(glob, glob, (one, other) => {
      const [a, b] = [matches(one), matches(other)];
      // Ten letters are needed where both are long; none is in common then among the short ones.
      if ([...a].some((text) => b.has(text))) expect(globsOverlap(one, other)).toBe(true);
      if (!globsOverlap(one, other)) expect([...a].some((text) => b.has(text))).toBe(false);
      if (globCovers(one, other)) expect([...b].every((text) => a.has(text))).toBe(true);
    }),
    { numRuns: 300, seed: 20_270_112 },
  );
});

it.each([
  ['org/*', 'org/app', true, true],
  ['org/*', '*/app', true, false],
  ['org/*', 'other/*', false, false],
  ['*', 'a*b', true, true],
  ['a*b', 'b*a', false, false],
  ['a', 'a', true, true],
])('%s and %s', (one, other, meet, cover) => {
  expect([globsOverlap(one, other), globCovers(one, other)]).toEqual([meet, cover]);
});
