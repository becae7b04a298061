/** The rules for `test/`. */
import path from 'node:path'
import { type Repository, resolveImport } from '../support/repository.ts'

/** Folders whose tests have no single source folder as their subject. */
const UNMIRRORED = ['process', 'mutants', 'smoke', 'docs', 'fuzz', 'support', 'storage/data-store/stress']

/**
 * A test of `src/X` is in `test/X`, and one of `tools/X`, `bench/X` or `shard-map/X` is under the same path in `test`.
 */
export function unmirroredTests({ texts }: Repository): string[] {
  const names = [...texts.keys()]
  return names.flatMap((name) => {
    const folder = /^test\/(.+\/)[^/]+\.test\.ts$/.exec(name)?.[1]
    if (folder === undefined || UNMIRRORED.some((each) => folder.startsWith(`${each}/`))) return []
    const hasSubject = names.some((each) => each.startsWith(`src/${folder}`) || each.startsWith(folder))
    return hasSubject ? [] : [`${name}: no source folder matches ${folder}`]
  })
}

/** The repository rules, which lie directly in `test/`, may read every folder. */
export function foreignHelpers({ sources }: Repository): string[] {
  return sources.flatMap(({ path: name, imports }) => {
    const [root, own] = path.posix.dirname(name).split('/')
    if (root !== 'test' || own === undefined) return []
    return imports
      .filter(({ specifier }) => specifier.startsWith('.'))
      .map(({ specifier }) => resolveImport(name, specifier))
      .filter((target) => target.startsWith('test/') && ![own, 'support'].includes(target.split('/')[1] ?? ''))
      .map((target) => `${name}: imports ${target}; a helper of several folders belongs in test/support`)
  })
}

/** `fc.assert` returns a promise. A test that drops it ends before its property has run. */
export function droppedProperties({ texts }: Repository): string[] {
  return [...texts].flatMap(([name, text]) =>
    name.startsWith('test/') && /(?<!=>\n)^ *fc\.assert\(/m.test(text) ? [`${name}: await each property`] : [],
  )
}
