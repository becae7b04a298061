import type { ClassicLevel } from 'classic-level'
import { errorMessage } from '../../../base/index.ts'
import { lazily } from '../../../installation/index.ts'

const loadBinding = lazily(() => import('./binding.ts'))
export const loadSnappy = lazily(() => import('./snappy.ts'))

/** Loads LevelDB's native addon on first use, so that a bundle without the addon can still import the package. */
export async function loadClassicLevel(): Promise<typeof ClassicLevel> {
  try {
    return (await loadBinding()).ClassicLevel
  } catch (cause) {
    const [reason] = errorMessage(cause).split('\n')
    throw new Error(
      `the native addon of classic-level cannot be loaded: ${reason}. In a bundler, mark the package flotilla as external (esbuild: --external:flotilla)`,
      { cause },
    )
  }
}
