import { setTimeout as sleep } from 'node:timers/promises';
import { styleText } from 'node:util';
import type { createPromptModule } from 'inquirer';
import { PromptCancelledError, QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { startTimer } from '../../core/timer.ts';
import { createPasteReader, type PasteReader } from './paste-reader.ts';
import { resolveUserEnteredPath, type ShellVariables } from './expand-path.ts';
import type { ExpectedPromptInput, PromptOptions, Prompts } from './terminal.ts';
import {
  createSecretRecogniser,
  createVisibleCharacterCounter,
  looksLikePassword,
  checkPromptAnswerForSecret,
  maskInput,
} from './input-mask.ts';
import { wrapPromptMessage } from './wrap-prompt.ts';

/** The streams for prompts. Prompts are written to stderr, so that stdout carries only the result. */
interface PromptStreams {
  readonly stdin: NodeJS.ReadStream;
  readonly stderr: NodeJS.WriteStream;
  readonly signal: AbortSignal;
  readonly env?: ShellVariables;
}

type Question = Record<string, unknown> & { readonly type: string; readonly message: string };

type PromptModule = Pick<ReturnType<typeof createPromptModule>, 'prompts'>;

const YES_OR_NO = ['yes', 'no'];
/** The name is not repeated: it may be a password that was typed at the wrong prompt. */
const NO_SUCH_FILE = 'That file does not exist. Type its path again, or drag the file here.';

/**
 * Creates the prompts. inquirer is loaded at the first prompt. It prints control codes into pipes (observed on 14.2.5),
 * so prompts throw `terminal-needed` unless both stdin and stderr are terminals.
 */
export function createPrompts({ stdin, stderr, signal, env = {} }: PromptStreams): Prompts {
  const interactive = stdin.isTTY && stderr.isTTY;
  if (interactive) ignoreClosedTerminalErrors(stdin);
  const echoSuppressor = createEchoSuppressor(stdin);
  const hiddenAnswers = createSecretRecogniser();
  let pasteReader: PasteReader | undefined;
  let timeoutMs = 0;

  async function ask(question: Question, options: PromptOptions = {}): Promise<unknown> {
    options.signal?.throwIfAborted();
    if (!interactive) {
      throw new QuorateError('terminal-needed', `cannot prompt without a terminal: ${question.message}`, {
        hint: options.instead === undefined ? 'Run this command in a terminal.' : `Use ${options.instead} instead.`,
      });
    }
    const { default: inquirer } = await import('inquirer');
    const timeout = new AbortController();
    const closeWatcher = watchForInputClose(stdin);
    const abortSignals = [signal, timeout.signal, closeWatcher.signal, options.signal].filter(
      (one) => one !== undefined,
    );
    const prompt = inquirer.createPromptModule({ input: stdin, output: stderr, signal: AbortSignal.any(abortSignals) });
    if (options.signal !== undefined) eraseOnAbort(prompt, question.type, options.signal);
    const message = wrapPromptMessage(question.message, stderr.columns);
    pasteReader?.stop();
    echoSuppressor.pause();
    closeWatcher.begin();
    const abortPrompt = (): void => {
      timeout.abort();
    };
    const cancelTimer = timeoutMs > 0 ? startTimer(abortPrompt, timeoutMs) : undefined;
    try {
      const answers: Record<string, unknown> = await prompt({ ...question, message, name: 'answer' } as never);
      return answers['answer'];
    } catch (error) {
      const name = error instanceof Error ? error.name : '';
      if (name === 'AbortPromptError' && !signal.aborted) options.signal?.throwIfAborted();
      if (name === 'AbortPromptError' && timeout.signal.aborted && !signal.aborted) {
        throw new QuorateError('deadline-passed', `the prompt timed out after ${formatTimeout(timeoutMs)}`, {
          hint: 'Continue when the participants are present. To wait longer, set policy.longest-wait-minutes or --longest-wait.',
        });
      }
      if (name === 'ExitPromptError' || name === 'AbortPromptError') {
        throw new PromptCancelledError();
      }
      throw new QuorateError('bug', `the prompt failed: ${name}`);
    } finally {
      cancelTimer?.();
      closeWatcher.stop();
      echoSuppressor.resume();
    }
  }

  /** Builds a question that echoes its input, masking possible secrets. `final` formats the submitted answer. */
  function buildVisibleQuestion(
    message: string,
    expected: ExpectedPromptInput,
    check: (text: string) => true | string = () => true,
    final?: (text: string) => string,
  ): Question {
    const measureSafePrefix = createVisibleCharacterCounter(expected, env);
    const formatAnswer =
      final ?? (expected === 'words' ? String : (text: string) => maskInput(text, measureSafePrefix));
    let warnedText: string | undefined;
    const checkForSecret = (text: string): string | undefined => {
      const reason = checkPromptAnswerForSecret(text, hiddenAnswers);
      if (reason !== undefined || !looksLikePassword(text) || text === warnedText) return reason;
      warnedText = text;
      return 'That looks like a password. If it is not, enter it again.';
    };
    return {
      type: 'input',
      message,
      // Clear rejected input, so that the user need not delete it character by character.
      ...(expected === 'words' || 'path' in expected ? { theme: { validationFailureMode: 'clear' } } : {}),
      validate: (text: string) => (expected === 'words' ? checkForSecret(text) : undefined) ?? check(text),
      transformer: (text: string, { isFinal }: { readonly isFinal: boolean }) =>
        isFinal ? styleText('cyan', formatAnswer(text)) : maskInput(text, measureSafePrefix),
    };
  }

  return {
    interactive,
    async pasted(timeoutMs) {
      if (interactive) {
        echoSuppressor.set(true);
        pasteReader ??= createPasteReader(stdin);
        const line = await pasteReader.next(timeoutMs, signal);
        if (line !== undefined || !signal.aborted) return line;
      } else {
        await sleep(timeoutMs, undefined, { signal }).catch(() => undefined);
      }
      if (signal.aborted) throw new QuorateError('cancelled', 'cancelled while waiting');
      return undefined;
    },
    patience: (milliseconds) => {
      timeoutMs = milliseconds;
    },
    quiet: (on) => {
      if (interactive) echoSuppressor.set(on);
    },
    secret: async (message, options) => {
      // toggleMask would let Ctrl-T show the secret. The mask reveals only the length, which all participants know.
      const answer = await ask({ type: 'password', message, toggleMask: false, mask: '*' }, options);
      hiddenAnswers.add(String(answer));
      return Secret.fromText(String(answer));
    },
    text: async (message, options = {}) => {
      const { initial, check, expects = 'words' } = options;
      const folder = typeof expects === 'object' && 'path' in expects ? expects.path : undefined;
      const findPath = (text: string): string | undefined =>
        folder === undefined ? undefined : resolveUserEnteredPath(text, folder, env);
      const question = buildVisibleQuestion(message, expects, (text) => {
        const path = findPath(text);
        // The caller handles a share that was pasted instead of its file name.
        if (folder !== undefined && path === undefined && text.trim() !== '' && !mayContainSecret(text))
          return NO_SUCH_FILE;
        return check?.(path ?? text) ?? true;
      });
      const answer = String(await ask(initial === undefined ? question : { ...question, default: initial }, options));
      return findPath(answer) ?? answer.trim();
    },
    confirm: async (message, options) => {
      // inquirer's own confirm prompt would echo whatever is typed.
      const check = (text: string): true | string =>
        YES_OR_NO.some((one) => one.startsWith(text.trim().toLowerCase())) || 'Answer yes or no.';
      const isYes = (text: string): boolean => /^\s*y/i.test(text);
      const question = buildVisibleQuestion(`${message} (y/N)`, { answers: YES_OR_NO }, check, (text) =>
        isYes(text) ? 'Yes' : 'No',
      );
      return isYes(String(await ask(question, options)));
    },
    choose: async <T>(
      message: string,
      choices: readonly { readonly name: string; readonly value: T }[],
      options?: PromptOptions,
    ) => (await ask({ type: 'select', message, choices, pageSize: 12 }, options)) as T,
    typed: async (message, expected, options) => {
      const check = (text: string): true | string =>
        text === expected || text === '' || `Type exactly: ${expected} (leave empty to cancel)`;
      await ask(
        buildVisibleQuestion(`${message} Type ${expected} to continue:`, { answers: [expected] }, check),
        options,
      ).then((answer) => {
        if (answer !== expected) throw new QuorateError('cancelled', 'not confirmed; nothing was done');
      });
    },
  };
}

/**
 * Erases the prompt only if `signal` ended it. inquirer reads `clearPromptOnDone` when the prompt ends, but copies the
 * module's options before it starts (14.2.5), so the getter has to be added after that copy.
 */
function eraseOnAbort(module: PromptModule, type: string, signal: AbortSignal): void {
  const builtIn = module.prompts[type] as (question: unknown, context: object) => Promise<unknown>;
  module.prompts[type] = (question: unknown, context?: object) =>
    builtIn(question, {
      ...context,
      get clearPromptOnDone() {
        return signal.aborted;
      },
    });
}

/**
 * Suppresses the error event from resetting raw mode on a terminal whose window was closed. readline would re-emit it
 * where no listener can be attached, ending the process in the middle of cleanup.
 */
function ignoreClosedTerminalErrors(stdin: NodeJS.ReadStream): void {
  const emit = stdin.emit.bind(stdin) as (event: string | symbol, ...args: unknown[]) => boolean;
  stdin.emit = (event: string | symbol, ...args: unknown[]) => {
    const [error] = args;
    const isTerminalClosed =
      event === 'error' && error instanceof Error && 'syscall' in error && error.syscall === 'setRawMode';
    return isTerminalClosed || emit(event, ...args);
  };
}

interface InputCloseWatcher {
  /** Aborted when readline closes, on Ctrl-D or when the terminal is closed. */
  readonly signal: AbortSignal;
  begin(): void;
  stop(): void;
}

/**
 * Detects that readline has closed, which shows only as the input being paused. The prompt then never settles (inquirer
 * 14.2.5), and the process would exit as if it had succeeded.
 */
function watchForInputClose(stdin: NodeJS.ReadStream): InputCloseWatcher {
  const controller = new AbortController();
  let wasContinued = false;
  // readline also pauses when the command is continued after Ctrl-Z, and does not resume by itself.
  const onContinue = (): void => {
    wasContinued = true;
  };
  const onPause = (): void => {
    if (wasContinued) stdin.resume();
    else onEnd();
    wasContinued = false;
  };
  const onEnd = (): void => {
    setImmediate(() => {
      controller.abort();
    });
  };
  return {
    signal: controller.signal,
    begin() {
      stdin.on('pause', onPause).on('end', onEnd);
      process.on('SIGCONT', onContinue);
    },
    stop() {
      stdin.off('pause', onPause).off('end', onEnd);
      process.off('SIGCONT', onContinue);
    },
  };
}

function formatTimeout(milliseconds: number): string {
  const minutes = milliseconds / 60_000;
  return minutes < 1 ? `${milliseconds / 1000} s` : `${minutes} minutes`;
}

interface EchoSuppressor {
  set(on: boolean): void;
  /** Hands the terminal to a prompt. Echo stays off until the prompt reads it. */
  pause(): void;
  resume(): void;
}

const CTRL_C = 3;

/**
 * Reads and discards typed input with echo off. The terminal is restored when suppression is turned off, and by Node on
 * any exit except SIGKILL.
 */
function createEchoSuppressor(stdin: NodeJS.ReadStream): EchoSuppressor {
  let isEnabled = false;
  const discardInput = (typed: Uint8Array): void => {
    // In raw mode, the terminal does not turn Ctrl-C into a signal.
    if (typed.includes(CTRL_C)) process.kill(process.pid, 'SIGINT');
  };
  const resume = (): void => {
    if (!isEnabled || stdin.listeners('data').includes(discardInput)) return;
    stdin.setRawMode(true);
    stdin.on('data', discardInput);
    stdin.resume();
    // Reading must not keep the process alive.
    stdin.unref();
  };
  const pause = (): void => {
    if (!isEnabled) return;
    stdin.off('data', discardInput);
    stdin.pause();
    stdin.ref();
  };
  return {
    set: (on) => {
      if (on === isEnabled) return;
      if (on) {
        isEnabled = true;
        resume();
      } else {
        pause();
        isEnabled = false;
        stdin.setRawMode(false);
      }
    },
    pause,
    resume,
  };
}
