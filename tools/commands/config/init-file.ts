/**
 * Writes a file without leaving partial content on failure. An existing file is replaced atomically, on request only.
 */
import { closeSync, openSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { CliError, EXIT, fileError } from '../../cli/index.ts'

export interface NewFile {
  readonly file: string
  readonly text: string
  readonly mode: number
  readonly overwrite: boolean
}

/** Throws CliError if the file cannot be written, or exists and `overwrite` is false. */
export function writeNewFile({ file, text, mode, overwrite }: NewFile): void {
  try {
    if (!overwrite) {
      create(file, text, mode)
      return
    }
    const target = resolveLinks(file)
    if (isDevice(target)) {
      writeFileSync(target, text)
      return
    }
    const temporary = path.join(path.dirname(target), `.${path.basename(target)}.${process.pid}`)
    create(temporary, text, mode)
    try {
      renameSync(temporary, target)
    } finally {
      rmSync(temporary, { force: true })
    }
  } catch (error) {
    throw writeError(file, error as NodeJS.ErrnoException)
  }
}

/** Fails if the file exists. */
function create(file: string, text: string, mode: number): void {
  const descriptor = openSync(file, 'wx', mode)
  try {
    writeFileSync(descriptor, text)
  } catch (error) {
    // A partial file would block the next attempt.
    rmSync(file, { force: true })
    throw error
  } finally {
    closeSync(descriptor)
  }
}

/** Devices and pipes, such as `/dev/stdout`, are written in place. Replacing them would break other programs. */
function isDevice(file: string): boolean {
  const status = statSync(file, { throwIfNoEntry: false })
  return status !== undefined && !status.isFile() && !status.isDirectory()
}

/** Resolves symbolic links, so that overwriting replaces the target and preserves the link. */
function resolveLinks(file: string): string {
  try {
    return realpathSync(file)
  } catch {
    // The path is missing or inaccessible. The write will report any error.
    return file
  }
}

function writeError(file: string, error: NodeJS.ErrnoException): Error {
  const failed = (code: string, sentence: string, next: readonly string[] = []): CliError =>
    new CliError(EXIT.failed, code, sentence, next)
  switch (error.code) {
    case 'EEXIST':
      return failed('INVALID_ARGUMENT', `${file} already exists and was not changed`, [
        `flotilla config validate ${file}`,
        'flotilla init OTHER_FILE',
        'flotilla init --force',
      ])
    case 'ENOENT':
    case 'ENOTDIR':
      return failed('INVALID_ARGUMENT', `directory ${path.dirname(file)} does not exist`, [
        `mkdir -p ${path.dirname(file)}`,
      ])
    case 'EISDIR':
      return failed('INVALID_ARGUMENT', `${file} is a directory`, [`flotilla init ${path.join(file, 'flotilla.yaml')}`])
    default:
      return fileError('written', file, error)
  }
}
