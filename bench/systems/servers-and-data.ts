/** Provides child processes and a temporary data directory, and cleans up both on any exit. */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ChildProcesses } from './child-processes.ts'

/** Retry, because a killed child may still complete a write. */
const REMOVAL = { recursive: true, force: true, maxRetries: 10, retryDelay: 100 }

/** Runs `use` with a directory under `parent`, which should be on a disk. */
export async function withServersAndData<T>(
  parent: string,
  use: (children: ChildProcesses, directory: string) => Promise<T>,
): Promise<T> {
  const children = new ChildProcesses()
  const directory = mkdtempSync(join(parent, 'flotilla-bench-'))
  const removeData = (): void => rmSync(directory, REMOVAL)
  // Registered after the hook that kills the children, so it runs after it.
  process.on('exit', removeData)
  try {
    return await use(children, directory)
  } finally {
    children.close()
    removeData()
    process.off('exit', removeData)
  }
}
