import { describe, expect, it } from 'vitest';
import { waitUntilChangeVisible } from '../../../src/vault/setup/wait-until-visible.ts';

describe('waitUntilChangeVisible', () => {
  const { signal } = new AbortController();

  it('asks a standby again while it shows what was there before', async () => {
    const answers = ['old', 'old', 'new', 'later'];
    const look = (): Promise<string | undefined> => Promise.resolve(answers.shift());
    expect(await waitUntilChangeVisible('a/b', look, (found) => found === 'old', { signal })).toBe('new');
  });

  it('takes whatever else it finds: who wrote decides whether it is right', async () => {
    const look = (): Promise<string> => Promise.resolve('of somebody else');
    expect(await waitUntilChangeVisible('a/b', look, (found) => found === 'old', { signal })).toBe('of somebody else');
  });
});
