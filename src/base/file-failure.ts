/** Readable descriptions of file system errors. The caller adds the file name and the consequences. */

const FAILURES: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EBADF: 'it is closed',
  EDQUOT: 'the disk quota is exceeded',
  EEXIST: 'it already exists',
  EFBIG: 'it would exceed the maximum file size',
  EIO: 'an I/O error occurred',
  EISDIR: 'it is a directory',
  ELOOP: 'there are too many levels of symbolic links',
  EMFILE: 'this process has too many open files',
  ENAMETOOLONG: 'its name is too long',
  ENFILE: 'this machine has too many open files',
  ENOENT: 'there is no such file',
  ENOSPC: 'the disk is full',
  ENOTDIR: 'a part of its path is not a directory',
  ENXIO: 'there is no such device',
  EPERM: 'permission denied',
  EPIPE: 'the pipe has no reader',
  EROFS: 'the file system is read-only',
  ETXTBSY: 'it is a running executable',
}

/** Returns text that completes "FILE cannot be read: ...". */
export function fileFailure(error: unknown): string {
  const { message } = (error ?? {}) as { readonly message?: unknown }
  return FAILURES[fileFailureCode(error) ?? ''] ?? (typeof message === 'string' ? message : String(error))
}

/** Returns the code of a file system error, such as `ENOSPC`, or undefined for any other error. */
export function fileFailureCode(error: unknown): string | undefined {
  const { code, syscall } = (error ?? {}) as { readonly code?: unknown; readonly syscall?: unknown }
  return typeof code === 'string' && syscall !== undefined && Object.hasOwn(FAILURES, code) ? code : undefined
}
