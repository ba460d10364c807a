// Servers: none
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createIdentifierQuoter } from '../../../src/database/drivers/driver-interface.ts';
import { sharedMariadb } from '../../support/mariadb.ts';
import { sharedPostgres } from '../../support/postgres.ts';

/**
 * Both take these in names, cut or refuse longer ones, and MariaDB leaves out blanks around the name of a column. Its
 * driver refuses those that every object has, such as `__proto__`.
 */
const name = fc
  .string({
    unit: fc.oneof(
      fc.constantFrom(...`"'\`\\%_.;- $@?`, '--', '/*', 'ü', 'ß', '密'),
      fc.string({ minLength: 1, maxLength: 1 }),
    ),
    minLength: 1,
    maxLength: 15,
  })
  .filter((text) => text.trim() === text && !(text in {}));

describe('a quoted name', () => {
  const servers = { postgresql: sharedPostgres(), mysql: sharedMariadb() };

  it.each(['postgresql', 'mysql'] as const)('is that name and nothing else, to %s', async (engine) => {
    const quote = createIdentifierQuoter(engine);
    const names = fc.sample(name, 300);
    const columns = names.map((one, index) => `${index} AS ${quote(one)}`);
    const [row] = await servers[engine]().sql(`SELECT ${columns.join(', ')}`);
    expect(new Set(Object.keys(row ?? {}))).toEqual(new Set(names));
  });
});
