/**
 * Creates a directory and its missing parents, private to their owner. Node's recursive `mkdir` hangs if a parent exists
 * but cannot have children, as in `/proc`.
 */
import fs from 'node:fs'
import path from 'node:path'
import { PRIVATE_DIRECTORY } from '../../base/index.ts'

/** Returns the topmost directory created, or undefined if it existed. Throws ENOENT for such a parent. */
export function makeDirectory(directory: string): string | undefined {
  try {
    fs.mkdirSync(directory, PRIVATE_DIRECTORY)
    return directory
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST' && fs.statSync(directory).isDirectory()) return undefined
    const parent = path.dirname(directory)
    if (code !== 'ENOENT' || parent === directory || fs.existsSync(parent)) throw error
    const first = makeDirectory(parent)
    fs.mkdirSync(directory, PRIVATE_DIRECTORY)
    return first ?? directory
  }
}
