import fs from 'node:fs'

/** Identifies a file on this machine under any of its names. The id can be reused once the file is deleted and closed. */
export function fileId({ dev, ino }: fs.BigIntStats): string {
  return `${dev}:${ino}`
}

/** Throws errors of the file system. */
export function fileIdAt(file: string): string {
  return fileId(fs.statSync(file, { bigint: true }))
}

/** Whether the error proves that a file does not exist, as opposed to a disk that cannot tell. */
export function isMissing(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR'
}

/** True only with proof that the name no longer leads to the file with this id. */
export function isUnlinked(file: string, id: string): Promise<boolean> {
  return fs.promises.stat(file, { bigint: true }).then((stats) => fileId(stats) !== id, isMissing)
}

export function isUnlinkedSync(file: string, id: string): boolean {
  try {
    return fileIdAt(file) !== id
  } catch (error) {
    return isMissing(error)
  }
}
