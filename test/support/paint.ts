import type { TextColours } from '../../src/cli/terminal/terminal.ts';

const same = (text: string): string => text;

/** No colours. */
export const NO_PAINT: TextColours = { good: same, bad: same, warn: same, dim: same, strong: same };
