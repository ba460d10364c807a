import { createPrompts } from '../../../src/cli/terminal/prompts.ts';

// Asks the kind of question that the argument names, withdraws it on SIGUSR2, and asks again.
const { stdin, stderr } = process;
const prompts = createPrompts({ stdin, stderr, signal: new AbortController().signal });
const withdrawal = new AbortController();
const reason = new Error('withdrawn');
process.on('SIGUSR2', () => {
  withdrawal.abort(reason);
});

const question = `First question, ${'long enough to wrap, '.repeat(4)}ending here`;
const options = { signal: withdrawal.signal };
const choices = ['apple', 'pear'].map((name) => ({ name, value: name }));
const ask = (): Promise<unknown> => {
  if (process.argv[2] === 'confirm') return prompts.confirm(question, options);
  return process.argv[2] === 'choose' ? prompts.choose(question, choices, options) : prompts.secret(question, options);
};

stderr.write('before\n');
const outcome = await ask().then(
  () => 'answered',
  (error: unknown) => (error === reason ? 'withdrawn' : String(error)),
);
stderr.write(`${outcome}, raw mode ${stdin.isRaw ? 'on' : 'off'}\n`);
stderr.write(`got [${await prompts.text('Second question')}]\n`);
