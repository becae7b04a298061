/** Loads a part of the package on first use, which keeps an application's start fast. */
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { requireOwnFiles } from './installed-build.ts'

/**
 * Returns a function that runs the dynamic import `load` until it has succeeded once. After that, the part no longer
 * depends on its files. `openFiles` is at least the number of files that Node reads at once for it.
 */
export function lazily<Module>(load: () => Promise<Module>, openFiles = 4): () => Promise<Module> {
  let loading: Promise<Module> | undefined
  const start = async (): Promise<Module> => {
    requireOwnFiles()
    requireDescriptors(openFiles)
    return await load()
  }
  return () => {
    loading ??= start().catch((error: unknown) => {
      loading = undefined
      throw error
    })
    return loading
  }
}

/**
 * Throws EMFILE or ENFILE unless `count` files can be opened. Node 20 reads a module's imports in parallel, and remembers
 * a failed read for the rest of the process, so an import must not begin without enough descriptors.
 */
function requireDescriptors(count: number): void {
  if (!process.versions.node.startsWith('20.')) return
  const descriptors: number[] = []
  try {
    while (descriptors.length < count) descriptors.push(openSync(devNull, 'r'))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // Any other error, such as one of the permission model, says nothing about the import.
    if (code === 'EMFILE' || code === 'ENFILE')
      throw Object.assign(new Error(`${code}: too many open files; loading flotilla requires ${count} more`), { code })
  } finally {
    for (const descriptor of descriptors) closeSync(descriptor)
  }
}
