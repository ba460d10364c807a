import { describe, expect, it } from 'vitest';
import { formatTableToWidth, formatTable } from '../../src/core/text-layout.ts';

it('columns begin where the terminal has them, whatever script a name is in', () => {
  const names = ['Alice', 'สมชาย ใจดี', 'Jose\u0301', '김민준', '\u001b[1mBo\u001b[22m'];
  expect(formatTable(names.map((name) => [name, '|']))).toEqual([
    'Alice       |',
    'สมชาย ใจดี   |',
    'Jose\u0301        |',
    '김민준      |',
    '\u001b[1mBo\u001b[22m          |',
  ]);
});

describe('a table that has to fit', () => {
  const header = ['role', 'renewed', 'lease'];
  const rows = [
    ['read', '', 'database/creds/read/1'],
    ['\u001b[1mwrite\u001b[22m', '5m ago', 'database/creds/write/2'],
  ];

  it('is one where it does', () => {
    const table = formatTable(rows, header);
    expect(table[0]).toBe('role    renewed   lease');
    expect(formatTableToWidth(rows, header, 40)).toEqual(table);
    expect(formatTableToWidth(rows, header, Infinity)).toEqual(table);
  });

  it('is a paragraph for each row where it does not', () => {
    expect(formatTableToWidth(rows, header, 39)).toEqual([
      'role      read',
      'lease     database/creds/read/1',
      '',
      'role      \u001b[1mwrite\u001b[22m',
      'renewed   5m ago',
      'lease     database/creds/write/2',
    ]);
  });
});
