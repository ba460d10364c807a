import { existsSync } from 'node:fs';
import { omitUndefined } from '../omit-undefined.ts';
import { QuorateError } from '../errors.ts';
import { detectFileContentGivenAsPath } from '../secret-detection.ts';

/** What people can do about the most frequent things that file systems say. */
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
const OWN_CODES = ['ENOENT', 'ENOTDIR', 'EEXIST'];

/** Whether an error is what the file system said, and no fault of quorate's. */
export function isFileSystemError(error: unknown): error is NodeJS.ErrnoException {
  const { code, syscall } = (error ?? {}) as Partial<NodeJS.ErrnoException>;
  return (
    error instanceof Error &&
    typeof syscall === 'string' &&
    code !== undefined &&
    (Object.hasOwn(ERRNO_MESSAGES, code) || OWN_CODES.includes(code))
  );
}

/** What a path that was never one leads to: a value in its place names nothing, or is too long for a name. */
const NOT_THERE = ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG'];

/**
 * A QuorateError for what the file system said; only the path and the kind of fault, never content: also where somebody
 * gave the content in place of the path.
 */
export function toFileError(path: string, error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
  const content = NOT_THERE.includes(code) ? detectFileContentGivenAsPath(path) : undefined;
  if (content !== undefined) return createFileContentGivenAsPathError(content);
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
 * For a path that goes on to another program, whose arguments and errors would show it.
 * @throws QuorateError `file-missing` where it is the content of a file.
 */
export function assertPathIsNotFileContent(path: string): void {
  const content = detectFileContentGivenAsPath(path);
  if (content !== undefined && !existsSync(path)) throw createFileContentGivenAsPathError(content);
}

/** For `content` (by its kind) that stands where a path belongs. @param place the variable or option, where it is known. */
export function createFileContentGivenAsPathError(content: string, place?: string): QuorateError {
  const message =
    place === undefined
      ? `expected a file path, but got ${content} (not shown)`
      : `${place} contains ${content} (not shown), not a file path`;
  return new QuorateError('file-missing', message, {
    hint: "Save it to a file that only you can read, and pass that file's path.",
  });
}
