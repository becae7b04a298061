/** Converts failures of files and standard streams to `CliError`. */
import { fileFailure, fileFailureCode, needsShellExpansion, urlSchemeOf } from '../../src/base/index.ts'
import { CliError, EXIT, UsageError } from './cli-error.ts'

const CODES: Readonly<Record<string, string>> = {
  EDQUOT: 'DISK_FULL',
  ENOSPC: 'DISK_FULL',
  EACCES: 'PERMISSION_DENIED',
  EPERM: 'PERMISSION_DENIED',
  EROFS: 'PERMISSION_DENIED',
}

/** `name` is a path or a stream name such as `standard output`. For `next`, see `CliError`. */
export function fileError(
  what: 'read' | 'written',
  name: string,
  error: unknown,
  next: readonly string[] = [],
): CliError {
  const code = CODES[fileFailureCode(error) ?? ''] ?? 'INVALID_ARGUMENT'
  return new CliError(EXIT.failed, code, `${name} cannot be ${what}: ${fileFailure(error)}`, next)
}

/** Converts an otherwise unhandled error. Returns undefined if it is not a file error. */
export function asFileError(error: unknown, name?: string): CliError | undefined {
  if (fileFailureCode(error) === undefined) return undefined
  const { path, syscall = '' } = error as NodeJS.ErrnoException
  const isReading = /^(?:f?l?stat|read|scandir|readlink|access)$/.test(syscall)
  return fileError(isReading ? 'read' : 'written', name ?? path ?? 'a file', error)
}

/** Throws `UsageError` for a URL, or a path with unexpanded shell syntax. `what` names the option or argument. */
export function rejectShellPath(what: string, path: string, expected = 'a local path'): void {
  const scheme = urlSchemeOf(path)
  // Only the scheme is printed, because a URL may contain credentials.
  if (scheme !== undefined) throw new UsageError(`${what} must be ${expected}; ${scheme}:// URLs are not supported`)
  if (!needsShellExpansion(path)) return
  throw new UsageError(`${what} ${JSON.stringify(path)} begins with unexpanded shell syntax; use the full path`)
}
