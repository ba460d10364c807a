import { expect, it } from 'vitest';
import { wrapPromptMessage } from '../../../src/cli/terminal/wrap-prompt.ts';

const LONG = 'All data written to prod-eu after the snapshot will be lost. Type prod-eu to continue:';

it('wraps between words, with the typed confirmation on a separate line', () => {
  expect(wrapPromptMessage(LONG, 50).split('\n')).toEqual([
    'All data written to prod-eu after the snapshot',
    '  will be lost.',
    '  Type prod-eu to continue:',
  ]);
});

it.each([
  ['fits', LONG, 100],
  ['has line breaks', `First line\n${LONG}`, 50],
  ['is for a terminal of unknown width', LONG, 0],
])('leaves a message that %s', (_, message, columns) => {
  expect(wrapPromptMessage(message, columns)).toBe(message);
});
