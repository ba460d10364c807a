/** Limit for a pasted line, well above the length of any valid one. */
const MAX_LINE_LENGTH = 1 << 20;
const CTRL_D = 4;
/** The markers that terminals put around a paste in bracketed paste mode. */
const BRACKETED_PASTE_MARKERS = /\x1b\[20[01]~/g;

/**
 * Reads lines pasted while other work is in progress. They are not echoed, and may exceed the 4096 characters that a
 * terminal's line editing keeps. The terminal must be in raw mode.
 */
export interface PasteReader {
  /** Returns the next line, undefined if none arrives within `timeoutMs` milliseconds, or null after Ctrl-D. */
  next(timeoutMs: number, signal: AbortSignal): Promise<string | undefined | null>;
  /** Releases the terminal to another reader and drops any partial line. */
  stop(): void;
}

export function createPasteReader(stdin: NodeJS.ReadStream): PasteReader {
  const lines: (string | null)[] = [];
  let partialLine = '';
  let wake: (() => void) | undefined;
  const collect = (chunk: Uint8Array): void => {
    const hasCtrlD = chunk.includes(CTRL_D);
    const parts = `${partialLine}${new TextDecoder().decode(chunk)}`
      .replaceAll(BRACKETED_PASTE_MARKERS, '')
      .split(/[\r\n]+/);
    partialLine = (parts.pop() ?? '').slice(-MAX_LINE_LENGTH);
    lines.push(...parts.map((line) => line.trim()).filter((line) => line !== ''));
    if (hasCtrlD) lines.push(null);
    wake?.();
  };
  return {
    async next(timeoutMs, signal) {
      if (!stdin.listeners('data').includes(collect)) {
        stdin.on('data', collect);
        stdin.resume();
      }
      if (lines.length === 0 && !signal.aborted) {
        await new Promise<void>((resolve) => {
          const done = (): void => {
            clearTimeout(timer);
            signal.removeEventListener('abort', done);
            wake = undefined;
            resolve();
          };
          const timer = setTimeout(done, timeoutMs);
          signal.addEventListener('abort', done);
          wake = done;
        });
      }
      return lines.shift();
    },
    stop() {
      stdin.off('data', collect);
      partialLine = '';
    },
  };
}
