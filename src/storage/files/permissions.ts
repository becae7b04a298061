/** Keeps other users out of files and directories that may already exist. */
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { fileFailureCode, PRIVATE_FILE } from '../../base/index.ts'
import { openFile } from './open-file.ts'

const GROUP = 0o070
const OTHERS = 0o007
const STICKY = 0o1000
/** Includes the setgid bit, through which a Kubernetes volume hands its `fsGroup` to new files. */
const PERMISSIONS = 0o7777

/** Opens an output file that only its owner can read, even if it exists. */
export async function openPrivateFile(path: string, flags: string): Promise<FileHandle> {
  const file = await openFile(path, flags, PRIVATE_FILE)
  makePrivate(file.fd)
  return file
}

/** Like `writeFile`, for a file of `openPrivateFile`. */
export async function writePrivateFile(path: string, content: Uint8Array | string, flags = 'w'): Promise<void> {
  const file = await openPrivateFile(path, flags)
  try {
    await file.writeFile(content)
  } finally {
    await file.close()
  }
}

/** Opening an existing file leaves its mode unchanged. Devices and pipes, such as `/dev/null`, keep theirs. */
export function makePrivate(descriptor: number): void {
  try {
    const status = fs.fstatSync(descriptor)
    if (status.isFile() && (status.mode & (GROUP | OTHERS)) !== 0) fs.fchmodSync(descriptor, PRIVATE_FILE)
  } catch {
    // The file system has no permissions, or another user owns the file and has chosen to share it.
  }
}

/**
 * Makes a directory inaccessible to all but its owner and group. That protects everything in it, including the files
 * that an engine creates with the umask. Returns the reason if the directory remains accessible.
 */
export function excludeOthers(directory: string): string | undefined {
  // Windows has access control lists instead of modes.
  if (process.platform === 'win32') return undefined
  try {
    const { mode } = fs.statSync(directory)
    if ((mode & OTHERS) === 0) return undefined
    // Other programs depend on a directory such as /tmp.
    if ((mode & STICKY) !== 0) return 'it is a shared directory'
    fs.chmodSync(directory, mode & PERMISSIONS & ~OTHERS)
    return (fs.statSync(directory).mode & OTHERS) === 0 ? undefined : 'its file system ignores permissions'
  } catch (error) {
    return `chmod failed with ${fileFailureCode(error)}`
  }
}
