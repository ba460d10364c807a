import { fstatSync } from 'node:fs';
import { isStdoutCapturedByShell } from '../core/platform/inspect-file-descriptors.ts';

/**
 * Values that are not masked: masking would hide ordinary log text, such as port numbers, and so reveal them anyway.
 */
const TRIVIAL_VALUE_PATTERN = /^(?:.{0,3}|true|false|null|\d{4,5})$/is;

/**
 * Returns the workflow commands that mask `secrets`. GitHub's runner masks line by line, so each line is also masked
 * separately.
 */
export function renderGithubMaskCommands(secrets: readonly string[]): string {
  const parts = new Set(secrets.flatMap((secret) => [secret, ...secret.split(/[\r\n]+/)]));
  const escape = (text: string): string => text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A');
  return [...parts]
    .filter((part) => !TRIVIAL_VALUE_PATTERN.test(part.trim()))
    .map((part) => `::add-mask::${escape(part)}\n`)
    .join('');
}

/** Variables that CI systems set. */
const CI_VARIABLES = ['CI', 'GITLAB_CI', 'JENKINS_URL', 'TF_BUILD', 'TEAMCITY_VERSION'];

function mayBeRunnerPipe(descriptor: number): boolean {
  try {
    const stats = fstatSync(descriptor);
    // Use standard output only if it is known not to be captured by a shell.
    return (stats.isFIFO() || stats.isSocket()) && (descriptor !== 1 || isStdoutCapturedByShell() === false);
  } catch {
    return false;
  }
}

/**
 * Chooses the descriptor for mask commands, which contain the secrets in plaintext and must reach only GitHub's runner.
 * The runner reads both streams through pipes. Standard error comes first, because users redirect and capture standard output.
 * @returns the descriptor, or the reason why there is none.
 */
export function chooseGithubMaskFileDescriptor(
  env: Readonly<Record<string, string | undefined>>,
  isRunnerStream: (descriptor: number) => boolean = mayBeRunnerPipe,
): number | string {
  if (env['GITHUB_ACTIONS'] === 'true') {
    return [2, 1].find(isRunnerStream) ?? "neither standard error nor standard output is connected to GitHub's runner";
  }
  // A container that a GitHub step starts has the runner's pipes, but none of its variables.
  const mayBeGithub = CI_VARIABLES.every((name) => (env[name] ?? '') === '') && isRunnerStream(1);
  return mayBeGithub ? 1 : 'only GitHub Actions can mask values, and GITHUB_ACTIONS is not set to true';
}
