/** Files that import each other, types included, and folders of a part that must stand in an order: who reads one file should not have to read all. */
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

/** Undefined outside of the store; the store itself stands above its folders. */
function placeOf(path: string): number | undefined {
  const match = STORE_FILE.exec(path)
  if (match === null) return undefined
  return match[1] === undefined ? STORE_ORDER.length : STORE_ORDER.indexOf(match[1])
}
