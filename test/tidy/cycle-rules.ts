/** Rules against import cycles, including type imports, and for the layering of folders within a component. */
import { type Repository, resolveImport } from './repository.ts'

/** Each folder of the store may import those before it. */
const STORE_ORDER = [
  'replica',
  'snapshots',
  'liveness',
  'contention',
  'turn',
  'lifecycle',
  'upkeep',
  'consistency',
  'views',
  'requests',
]
const STORE_FILE = /^src\/store\/(?:([\w-]+)\/)?[\w-]+\.ts$/

export function storeFolders({ sources }: Repository): string[] {
  return sources.flatMap(({ path, imports }) => {
    const place = placeOf(path)
    if (place === undefined) return []
    return imports.flatMap(({ specifier }) => {
      const target = specifier.startsWith('.') ? resolveImport(path, specifier) : ''
      return (placeOf(target) ?? -1) > place ? [`${path}: imports ${target}, which stands above it`] : []
    })
  })
}

/** Undefined outside `src/store`. Its top-level files rank above its folders. */
function placeOf(path: string): number | undefined {
  const match = STORE_FILE.exec(path)
  if (match === null) return undefined
  return match[1] === undefined ? STORE_ORDER.length : STORE_ORDER.indexOf(match[1])
}
