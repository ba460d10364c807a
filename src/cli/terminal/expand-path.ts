import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';

export type ShellVariables = Readonly<Record<string, string | undefined>>;

const VARIABLE = String.raw`\$\{\w+\}|\$\w+`;
/** A quote may still be open, because the path is also read while it is typed. */
const SHELL_SYNTAX = new RegExp(String.raw`^~(?=/|$)|'[^']*'?|"(?:\\.|[^"])*"?|\\.|${VARIABLE}`, 'g');
const SYNTAX_IN_DOUBLE_QUOTES = new RegExp(String.raw`^"|"$|\\[$"\\\x60]|${VARIABLE}`, 'g');

/**
 * Expands `~`, variables, quotes and backslashes as a POSIX shell does. Unlike a shell it runs nothing, and keeps
 * unquoted spaces and unset variables.
 */
export function expandPath(text: string, env: ShellVariables): string {
  const expand = (part: string): string => {
    if (part.startsWith('\\')) return part.slice(1);
    return part === '"' ? '' : (env[part.replaceAll(/[${}]/g, '')] ?? part);
  };
  return text.trim().replaceAll(SHELL_SYNTAX, (part) => {
    if (part === '~') return env['HOME'] ?? homedir();
    if (part.startsWith("'")) return part.replaceAll("'", '');
    return part.startsWith('"') ? part.replaceAll(SYNTAX_IN_DOUBLE_QUOTES, expand) : expand(part);
  });
}

/**
 * Returns the path of the existing file that an answer names, absolute or relative to `folder`. The literal name is
 * tried first, so that `O'Neill.pgp` needs no quotes. A final `#2`, which selects a share in the file, is kept.
 */
export function resolveUserEnteredPath(text: string, folder: string, env: ShellVariables): string | undefined {
  const exists = (path: string): boolean => path !== '' && existsSync(resolve(folder, path));
  return [text.trim(), expandPath(text, env)].find((path) => exists(path) || exists(path.replace(/#\d+$/, '')));
}
