/**
 * Locates the repository and its programs. Compiled tests run compiled programs, and the others run the sources.
 */
import path from 'node:path'
import { pathToFileURL } from 'node:url'

const IS_BUILT = import.meta.url.endsWith('.js')

/** The root of the running modules. */
const MODULES = path.resolve(import.meta.dirname, '../..')

export const ROOT = IS_BUILT ? path.dirname(MODULES) : MODULES

/** Node's arguments for running a module, given as a repository path without an extension. */
export function program(module: string): readonly string[] {
  const file = path.join(MODULES, module)
  return [`${file}.${IS_BUILT ? 'js' : 'ts'}`]
}

/** The same for a program that is given as text, and imports modules of the repository as `'./src/index.ts'`. */
export function inlineProgram(source: string): readonly string[] {
  const placed = source.replaceAll(/'\.\/(\S+)\.ts'/g, (_, module: string) =>
    JSON.stringify(pathToFileURL(path.join(MODULES, `${module}.${IS_BUILT ? 'js' : 'ts'}`))),
  )
  return ['--input-type=module', '-e', placed]
}

/** Node's arguments for the CLI. Compiled tests use the shipped bundle, which also starts faster. */
export const FLOTILLA = IS_BUILT ? [path.join(ROOT, 'dist', 'tools', 'flotilla.js')] : program('tools/flotilla')
