/**
 * Where tests find the repository, and how they run its programs: compiled where they are compiled themselves, as `npm test` does, and from their sources where
 * somebody runs a single test file with `tsx`.
 */
import path from 'node:path'
import { pathToFileURL } from 'node:url'

const IS_BUILT = import.meta.url.endsWith('.js')

/** Where the modules lie that run now. */
const MODULES = path.resolve(import.meta.dirname, '../..')

export const ROOT = IS_BUILT ? path.dirname(MODULES) : MODULES

/** What Node needs to be told to run a module of the repository, which is named by its path without an ending. */
export function program(module: string): readonly string[] {
  const file = path.join(MODULES, module)
  return IS_BUILT ? [`${file}.js`] : ['--import', 'tsx', `${file}.ts`]
}

/** The same for a program that is given as text, and imports modules of the repository as `'./src/index.ts'`. */
export function inlineProgram(source: string): readonly string[] {
  const placed = source.replaceAll(/'\.\/(\S+)\.ts'/g, (_, module: string) =>
    JSON.stringify(pathToFileURL(path.join(MODULES, `${module}.${IS_BUILT ? 'js' : 'ts'}`))),
  )
  return [...(IS_BUILT ? [] : ['--import', 'tsx']), '--input-type=module', '-e', placed]
}

/** The command line, as words for Node. Compiled tests run the bundle that people run, which also starts faster than its modules. */
export const FLOTILLA = IS_BUILT ? [path.join(ROOT, 'dist', 'tools', 'flotilla.js')] : program('tools/flotilla')
