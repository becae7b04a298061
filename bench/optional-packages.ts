/** The clients of other databases, which are not dependencies of this package. */
import { createRequire } from 'node:module'

/** Unlike `import`, this also searches `NODE_PATH`. */
export const loadPackage = createRequire(import.meta.url)

/** Undefined if the package is not installed. */
export function packageVersion(name: string): string | undefined {
  try {
    return loadPackage(`${name}/package.json`).version
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') return undefined
    throw error
  }
}

/** Returns installation instructions if the package is missing. */
export function missingPackage(name: string): string | undefined {
  return packageVersion(name) === undefined
    ? `${name} is not installed: npm install --no-save ${name} (or set NODE_PATH)`
    : undefined
}
