/**
 * Rewrites imports from an `index.ts` into imports from the modules that define the names. esbuild assigns every module
 * that an index re-exports to the importer's chunks, so the in-memory transport alone would load NATS. Line numbers are
 * preserved, for the source maps. It relies on the formatter starting each import and re-export on a line of its own.
 */
import { readFileSync } from 'node:fs'
import path from 'node:path'

const STATEMENT = /^(import|export) \{([^}]*)\} from '(\.[^']+)'/gm

/** Parses `a, type B, c as d`, and omits the types. */
function bindingsOf(list) {
  return list
    .replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
    .split(',')
    .map((binding) => binding.trim())
    .filter((binding) => binding !== '' && !binding.startsWith('type '))
    .map((binding) => ({ imported: binding.split(' as ')[0], local: binding.split(' as ').at(-1) }))
}

export class DirectImports {
  /** The re-exports of each index, by exported name. */
  #indexes = new Map()

  rewrite(text, file) {
    return text.replace(STATEMENT, (statement, keyword, list, specifier) => {
      const from = path.resolve(path.dirname(file), specifier)
      if (path.basename(from) !== 'index.ts') return statement
      const direct = bindingsOf(list).map(({ imported, local }) => {
        const origin = this.#origin(from, imported)
        return `${keyword} { ${origin.name} as ${local} } from ${JSON.stringify(origin.file)};`
      })
      return direct.join(' ') + statement.replaceAll(/[^\n]/g, '')
    })
  }

  #origin(file, name) {
    const next = path.basename(file) === 'index.ts' ? this.#reExports(file).get(name) : undefined
    return next === undefined ? { file, name } : this.#origin(next.file, next.name)
  }

  #reExports(file) {
    if (this.#indexes.has(file)) return this.#indexes.get(file)
    const origins = new Map()
    for (const [, keyword, list, specifier] of readFileSync(file, 'utf8').matchAll(STATEMENT)) {
      if (keyword !== 'export') continue
      for (const { imported, local } of bindingsOf(list))
        origins.set(local, { file: path.resolve(path.dirname(file), specifier), name: imported })
    }
    this.#indexes.set(file, origins)
    return origins
  }
}
