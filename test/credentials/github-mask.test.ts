import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { chooseGithubMaskFileDescriptor, renderGithubMaskCommands } from '../../src/credentials/github-mask.ts';

describe('mask commands', () => {
  it('cover a secret and each of its lines', () => {
    const line = fc.stringMatching(/^[a-z%:]{6}[ -~]{0,20}$/);
    fc.assert(
      fc.property(fc.array(line, { minLength: 1 }), fc.constantFrom('\n', '\r\n', '\r'), (lines, separator) => {
        const masks = renderGithubMaskCommands([lines.join(separator)])
          .slice(0, -1)
          .split('\n')
          .map((command) => /^::add-mask::(.*)$/s.exec(command)?.[1] ?? 'no mask')
          .map((value) => value.replaceAll('%0A', '\n').replaceAll('%0D', '\r').replaceAll('%25', '%'));
        expect(new Set(masks)).toEqual(new Set([lines.join(separator), ...lines]));
      }),
      { seed: 27 },
    );
  });

  it('leave out values that appear in every log', () => {
    expect(renderGithubMaskCommands(['true', 'False', 'null', '5432', '27017', 'on', '', ' } '])).toBe('');
    expect(renderGithubMaskCommands(['123456', 'hunter2'])).toBe('::add-mask::123456\n::add-mask::hunter2\n');
  });
});

describe('the output for mask commands', () => {
  const GITHUB = { GITHUB_ACTIONS: 'true', CI: 'true' };

  it.each([
    [GITHUB, [1, 2], 2],
    [GITHUB, [1], 1],
    [GITHUB, [], undefined],
    [{ CI: 'true', GITLAB_CI: 'true' }, [1, 2], undefined],
    [{}, [1, 2], 1],
    [{}, [2], undefined],
  ])('with %j and pipes at %j is %s', (env, pipes: readonly number[], expected) => {
    const chosen = chooseGithubMaskFileDescriptor(env, (descriptor) => pipes.includes(descriptor));
    expect(typeof chosen === 'string' ? undefined : chosen).toBe(expected);
  });
});
