/**
 * Build step: copies the declarations reachable from the package's entry points to `dist/types`, and reduces each index
 * to the names in use. Applications then never type-check internals or need the types of Node and other packages. It
 * relies on the compiler emitting each import and re-export as one statement.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

const ROOT = path.resolve(import.meta.dirname, '../..')
const COMPILED = path.join(ROOT, 'dist')
const TYPES = path.join(COMPILED, 'types')
const STATEMENT = /^(?:import|export)(?: type)? \{([^}]*)\} from '(\.[^']+)';$/gm
const SIDE_EFFECT_IMPORT = /^import '[^']+';\n/gm
const COMMENT = /\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm

/**
 * @type {Map<string, { text: string, imports: { names: string[], from: string }[], isIndex: boolean, wanted:
 * Set<string> }>}
 */
const modules = new Map()

function moduleAt(file) {
  const known = modules.get(file)
  if (known !== undefined) return known
  const text = readFileSync(file, 'utf8').replace(SIDE_EFFECT_IMPORT, '')
  const code = text.replace(COMMENT, '')
  const imports = [...code.matchAll(STATEMENT)].map(([, names, from]) => ({
    names: names.split(',').flatMap((name) => name.trim().replace(/^type /, '') || []),
    from: path.resolve(path.dirname(file), from).replace(/\.[tj]s$/, '.d.ts'),
  }))
  // Files that only re-export are reduced. Others are copied whole.
  const isIndex = code.replace(STATEMENT, '').trim() === ''
  const module = { text, imports, isIndex, wanted: new Set() }
  modules.set(file, module)
  if (!isIndex) for (const { names, from } of imports) for (const name of names) want(from, nameThere(name))
  return module
}

function want(file, name) {
  const { imports, isIndex, wanted } = moduleAt(file)
  if (wanted.has(name)) return
  wanted.add(name)
  if (!isIndex) return
  for (const { names, from } of imports)
    for (const each of names) if (nameHere(each) === name) want(from, nameThere(each))
}

/** Returns `a` for `a as b`. */
function nameThere(name) {
  return name.split(' as ')[0]
}

function nameHere(name) {
  return name.split(' as ').at(-1)
}

/** Removes unused names from an index. */
function cut(text, wanted) {
  return text.replace(STATEMENT, (statement, names) => {
    const kept = names.split(',').filter((name) => wanted.has(nameHere(name.trim().replace(/^type /, ''))))
    return kept.length === 0 ? '' : statement.replace(names, `${kept.join(',')} `)
  })
}

const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
for (const { types } of Object.values(exports)) {
  if (types === undefined) continue
  const entry = path.join(COMPILED, path.relative(TYPES, path.join(ROOT, types)))
  for (const { names } of moduleAt(entry).imports) for (const name of names) want(entry, nameHere(name))
}
rmSync(TYPES, { recursive: true, force: true })
for (const [file, { text, isIndex, wanted }] of modules) {
  const copy = path.join(TYPES, path.relative(COMPILED, file))
  mkdirSync(path.dirname(copy), { recursive: true })
  writeFileSync(copy, isIndex ? cut(text, wanted) : text)
}
