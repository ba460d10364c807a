import { describe, expect, it } from 'vitest';
import { COMMANDS } from '../../src/main/command-table.ts';
import type { ArgumentSpec, Command, CommandTableEntry, OptionSpec } from '../../src/cli/command.ts';
import { ERROR_CODES, EXIT } from '../../src/core/errors.ts';
import { releasedJson } from '../support/released.ts';

interface ReleasedCommand {
  readonly failure?: number;
  readonly arguments?: readonly Pick<ArgumentSpec, 'name' | 'optional' | 'variadic'>[];
  readonly options: Readonly<Record<string, Pick<OptionSpec, 'short' | 'repeat' | 'choices'> & { value?: boolean }>>;
}

interface ReleasedCommandLine {
  readonly commands: Readonly<Record<string, ReleasedCommand>>;
  readonly exits: object;
  readonly errors: object;
}

const find = (name: string): CommandTableEntry | undefined =>
  name.split(' ').reduce<CommandTableEntry | undefined>((entry, word) => entry?.commands?.[word], {
    summary: '',
    commands: COMMANDS,
  });

/** What somebody could have typed then, and cannot now. */
function missing(then: ReleasedCommand, now: Command): string[] {
  const faults: string[] = [];
  for (const [name, option] of Object.entries(then.options)) {
    const own = now.options[name] ?? Object.values(now.options).find(({ formerly }) => formerly === name);
    if (own === undefined) faults.push(`--${name}`);
    else {
      if ((own.value !== undefined) !== (option.value === true)) faults.push(`--${name}: its value`);
      if (option.repeat === true && own.repeat !== true) faults.push(`--${name}: several times`);
      if (own.short !== option.short && option.short !== undefined) faults.push(`-${option.short}`);
      const taken = own.choices;
      if (taken !== undefined && !(option.choices ?? ['anything']).every((choice) => taken.includes(choice))) {
        faults.push(`--${name}: one of its values`);
      }
    }
  }
  const [before, after] = [then.arguments ?? [], now.arguments ?? []];
  const least = (list: ReleasedCommand['arguments'] = []): number => list.filter((one) => one.optional !== true).length;
  const most = (list: ReleasedCommand['arguments'] = []): number =>
    list.some((one) => one.variadic === true) ? Infinity : list.length;
  if (least(after) > least(before) || most(after) < most(before)) faults.push('its arguments');
  return faults;
}

describe.each([
  ['6c484da', 'command-line.json'],
  ['47e7b612', '47e7b612/command-line.json'],
  ['d52d2e56', 'd52d2e56/command-line.json'],
])('the command line of %s', (_commit, file) => {
  const released = releasedJson(file) as ReleasedCommandLine;

  it('has commands', () => {
    expect(Object.keys(released.commands).length).toBeGreaterThan(50);
  });

  it.each(Object.entries(released.commands))('still has %s', async (name, then) => {
    const entry = find(name);
    expect(entry?.load).toBeDefined();
    expect(entry?.failure).toBe(then.failure);
    const now = await entry?.load?.();
    expect(now === undefined ? ['all of it'] : missing(then, now.command)).toEqual([]);
  });

  it('still fails with the same codes and statuses', () => {
    expect(EXIT).toMatchObject(released.exits);
    expect(ERROR_CODES).toMatchObject(released.errors);
  });
});
