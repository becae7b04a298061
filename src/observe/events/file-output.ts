/**
 * Writes events as JSON lines to a file that rotates to `name.1`, `name.2` and so on. Writes are not synced, so a power
 * failure can lose recent events.
 */
import { appendFile, mkdir, rename, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/index.ts'
import type { EventOutput } from './event.ts'

export interface FileOutputOptions {
  readonly path: string
  readonly bytesMax?: number
  /** The number of rotated files to keep. Defaults to 4. */
  readonly keep?: number
}

const BYTES_MAX = 16 * 1024 * 1024
const KEEP = 4

/**
 * Creates an output that rotates its file at `bytesMax` (16 MiB by default).
 *
 * @example
 * bus.add({ output: fileOutput({ path: 'events.jsonl' }) })
 */
export function fileOutput(options: FileOutputOptions): EventOutput {
  const { bytesMax = BYTES_MAX, keep = KEEP } = options
  const file = path.resolve(options.path)
  let bytes: number | undefined
  return {
    name: `file ${path.basename(file)}`,
    async write(events): Promise<void> {
      bytes ??= await begin(file)
      const text = events.map((event) => `${JSON.stringify(event)}\n`).join('')
      if (bytes > 0 && bytes + text.length > bytesMax) {
        await rotate(file, keep)
        bytes = 0
      }
      await appendFile(file, text, { mode: PRIVATE_FILE })
      bytes += Buffer.byteLength(text)
    },
  }
}

async function begin(file: string): Promise<number> {
  await mkdir(path.dirname(file), { recursive: true, mode: PRIVATE_DIRECTORY })
  return sizeOf(file)
}

async function sizeOf(file: string): Promise<number> {
  try {
    return (await stat(file)).size
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 0
    throw error
  }
}

async function rotate(file: string, keep: number): Promise<void> {
  await rm(`${file}.${keep}`, { force: true })
  for (let age = keep - 1; age >= 0; age--) {
    const from = age === 0 ? file : `${file}.${age}`
    try {
      await rename(from, keep === 0 ? `${file}.0` : `${file}.${age + 1}`)
    } catch (error) {
      // That rotation does not exist yet.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
  if (keep === 0) await rm(file, { force: true })
}
