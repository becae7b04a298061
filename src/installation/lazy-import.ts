/** Loads a part of the package on first use, which keeps an application's start fast. */
import { requireOwnFiles } from './installed-build.ts'

/**
 * Returns a function that runs the dynamic import `load` until it has succeeded once. After that, the part no longer
 * depends on its files.
 */
export function lazily<Module>(load: () => Promise<Module>): () => Promise<Module> {
  let loading: Promise<Module> | undefined
  const start = async (): Promise<Module> => {
    requireOwnFiles()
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
