/** Makes the entries of a directory durable. Every directory fsync goes through this file. */
import fs from 'node:fs'
import { openFile } from './open-file.ts'

/** Windows rejects fsync on a directory, and NTFS journals its entries instead. */
function isSupported(): boolean {
  return process.platform !== 'win32'
}

export function syncDirectory(directory: string): void {
  if (!isSupported()) return
  const fd = fs.openSync(directory, 'r')
  try {
    fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

export async function syncDirectoryAsync(directory: string): Promise<void> {
  if (!isSupported()) return
  const handle = await openFile(directory, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}
