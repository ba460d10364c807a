import { expect } from 'vitest';
import { HOLDERS } from './desk.ts';
import type { TestTerminal } from './terminal.ts';
import { LIMIT } from './wait.ts';

/** A question, and the line to enter. `before` is the screen above the question; both are without line breaks. */
export type Answer = readonly [
  question: RegExp,
  reply: (match: RegExpExecArray, before: string) => string | Promise<string>,
];

const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ');

/** Answers every question of a command until it exits with `status`. @returns the screen, without line breaks. */
export async function answerUntilExit(terminal: TestTerminal, answers: readonly Answer[], status = 0): Promise<string> {
  const state: { code?: number } = {};
  void terminal.exit.then(({ code }) => (state.code = code));
  let [answered, deadline] = [-1, Date.now() + LIMIT];
  while (state.code === undefined) {
    const screen = terminal.screen();
    if (Date.now() > deadline) throw new Error(`the command neither exits nor asks a known question:\n${screen}`);
    const start = `\n${screen}`.lastIndexOf('\n? ');
    const question = start > answered ? unwrap(screen.slice(start)) : '';
    const [pattern, reply] = answers.find(([one]) => one.test(question)) ?? [];
    const match = pattern?.exec(question);
    if (match && reply) {
      terminal.enter(await reply(match, unwrap(screen.slice(0, start))));
      [answered, deadline] = [start, Date.now() + LIMIT];
    }
    await terminal.change(100);
  }
  expect(state.code, terminal.screen()).toBe(status);
  return unwrap(terminal.screen());
}

/** Has the custodians give their shares in the order of the roster, and confirms shares that it does not list. */
export function givingShares(
  shares: readonly string[],
  newShares: ReadonlyMap<string, string> = new Map(),
): readonly Answer[] {
  const findShare = (holder: string): string => shares[HOLDERS.findIndex((one) => one === holder)] ?? '';
  return [
    [/who submits it\?/, () => ''],
    [/^\? (.+?), your new share \(hidden/, ([, holder = '']) => newShares.get(holder) ?? ''],
    [/^\? (.+?), your .*\(hidden/, ([, holder = '']) => findShare(holder)],
    [/Type unlisted/, () => 'unlisted'],
  ];
}
