import { isQuorateError, EXIT, QuorateError } from '../../core/errors.ts';
import { toFileError, isFileSystemError } from '../../core/files/file-errors.ts';
import { isColourAllowed } from './output.ts';
import { wrapWithHangingIndent, wrapLines } from '../../core/text-layout.ts';

interface ErrorStreams {
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly env: Readonly<Record<string, string | undefined>>;
}

/**
 * Prints an error with its details and hint on stderr and, with `--format json`, as one object on stdout. An unexpected
 * error is reported as a bug without its message, which could contain anything.
 * @returns the exit status.
 */
export async function reportError(error: unknown, argv: readonly string[], streams: ErrorStreams): Promise<number> {
  const reportedError = isQuorateError(error)
    ? error
    : isFileSystemError(error)
      ? toFileError(error.path ?? 'a file', error)
      : asBug(error);
  const bold = isColourAllowed(streams.stderr, streams.env) ? (await import('chalk')).default.red.bold : String;
  if (reportedError.code === 'cancelled') {
    streams.stderr.write(`cancelled  ${reportedError.message}\n`);
  } else {
    const lines = [
      ...wrapWithHangingIndent(`${bold('error')}  `, `${reportedError.code}: ${reportedError.message}`),
      // A single detail is already part of the message.
      ...(reportedError.faults.length === 1 && reportedError.message.endsWith(reportedError.faults[0]?.message ?? '-')
        ? []
        : reportedError.faults
      ).flatMap(({ line, column, message }) =>
        wrapLines(`${line === undefined ? '' : `line ${line}, column ${column ?? 1}: `}${message}`, 78, '       '),
      ),
      ...(reportedError.hint === undefined ? [] : wrapWithHangingIndent('hint   ', reportedError.hint)),
    ];
    streams.stderr.write(`${lines.join('\n')}\n`);
  }
  if (wantsJson(argv, streams.env)) streams.stdout.write(`${JSON.stringify({ error: reportedError }, null, 2)}\n`);
  return reportedError.exit;
}

/** Formats an error from writing to standard output, such as a full disk. */
export function formatStdoutError(error: Error): string {
  const { code, message, hint } = toFileError('standard output', error);
  return `error  ${code}: ${message}\n${hint === undefined ? '' : `hint   ${hint}\n`}`;
}

function asBug(error: unknown): QuorateError {
  if (error instanceof Error && error.name === 'AbortError') return new QuorateError('cancelled', 'interrupted');
  const kind = error instanceof Error ? error.name : typeof error;
  const location = error instanceof Error ? /\n\s+at (.*)/.exec(error.stack ?? '')?.[1] : undefined;
  return new QuorateError('bug', `internal error (${kind}${location === undefined ? '' : ` at ${location}`})`, {
    hint: `Please report this bug. No data is known to be lost, and a ceremony can be resumed from its folder. Exit status ${EXIT.bug}.`,
  });
}

function wantsJson(argv: readonly string[], env: ErrorStreams['env']): boolean {
  // Arguments after `--` belong to another program.
  const ownWords = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv;
  const index = ownWords.indexOf('--format');
  if (index !== -1) return ownWords[index + 1] === 'json';
  const joined = ownWords.find((word) => word.startsWith('--format='));
  return (joined?.slice('--format='.length) ?? env['BAO_FORMAT'] ?? env['VAULT_FORMAT']) === 'json';
}
