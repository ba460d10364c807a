import { existsSync } from 'node:fs';
import { omitUndefined } from '../omit-undefined.ts';
import { QuorateError } from '../errors.ts';
import { detectFileContentGivenAsPath } from '../secret-detection.ts';

/** Messages and hints for common file system errors. */
const ERRNO_MESSAGES: Readonly<Record<string, readonly [message: string, hint: string]>> = {
  ENOSPC: ['the disk is full', 'Free some space, or use a path on another disk. Then run the command again.'],
  EDQUOT: ['disk quota exceeded', 'Free some space, or use a path on another disk. Then run the command again.'],
  EACCES: ['permission denied', 'Check the owner and permissions of the path and its parent folders.'],
  EPERM: ['operation not permitted', 'Check the owner and permissions of the path and its parent folders.'],
  EROFS: ['the file system is read-only', 'Use a path on a writable file system.'],
  EISDIR: ['is a folder, not a file', 'Specify a file, not a folder.'],
  ENAMETOOLONG: ['the file name is too long', 'Use a shorter path.'],
  ELOOP: ['is a symbolic link, or a loop of symbolic links', "Use the path of the link's target."],
  EFBIG: ['the file exceeds the size limit', 'Check the file size limit: ulimit -f.'],
  EMFILE: ['too many files are open', 'Raise the limit: ulimit -n.'],
  EIO: ['input/output error', 'Check the system log for disk errors.'],
};
const SPECIAL_CASE_CODES = ['ENOENT', 'ENOTDIR', 'EEXIST'];

/** Reports whether an error is a known file system error rather than a bug in quorate. */
export function isFileSystemError(error: unknown): error is NodeJS.ErrnoException {
  const { code, syscall } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  return (
    error instanceof Error &&
    typeof syscall === 'string' &&
    code !== undefined &&
    (Object.hasOwn(ERRNO_MESSAGES, code) || SPECIAL_CASE_CODES.includes(code))
  );
}

/** The error codes that occur when file content is passed in place of a path. */
const INVALID_PATH_CODES = ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG'];

/**
 * Converts a file system error to a QuorateError. The message has only the path and the kind of error, never file
 * content, even if content was passed in place of the path.
 */
export function toFileError(path: string, error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
  const content = INVALID_PATH_CODES.includes(code) ? detectFileContentGivenAsPath(path) : undefined;
  if (content !== undefined) return createExpectedPathNotContentError(content);
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
      return new QuorateError('file-missing', `${path} does not exist`);
    case 'EEXIST':
      return new QuorateError('file-exists', `${path} already exists and will not be overwritten`, {
        hint: 'Use another file name, or move the existing file.',
      });
    default: {
      const [message, hint] = ERRNO_MESSAGES[code] ?? [];
      return new QuorateError('file-invalid', `${path}: ${message === undefined ? code : `${message} (${code})`}`, {
        ...omitUndefined({ hint }),
      });
    }
  }
}

/**
 * Checks a path before it is passed to another program, whose arguments and errors would reveal it.
 * @throws QuorateError `file-missing` if `path` looks like file content.
 */
export function assertPathIsNotFileContent(path: string): void {
  const content = detectFileContentGivenAsPath(path);
  if (content !== undefined && !existsSync(path)) throw createExpectedPathNotContentError(content);
}

/**
 * Creates the error for file content passed in place of a path.
 * @param content a description of the kind of content.
 * @param source the variable or option, if known.
 */
export function createExpectedPathNotContentError(content: string, source?: string): QuorateError {
  const message =
    source === undefined
      ? `expected a file path, but got ${content} (not shown)`
      : `${source} contains ${content} (not shown), not a file path`;
  return new QuorateError('file-missing', message, {
    hint: "Save it to a file that only you can read, and pass that file's path.",
  });
}
