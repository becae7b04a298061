/**
 * Commands for process tests. They run the build if it is newer than the sources, and otherwise the sources, so that a
 * test never uses a stale build.
 */
import { existsSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'

const HERE = import.meta.dirname
/** Compiled tests always run the build. */
const IS_BUILT = import.meta.url.endsWith('.js')
const ROOT = path.resolve(HERE, IS_BUILT ? '../../../..' : '../../..')
/** FLOTILLA_TEST_PROGRAM names another build to test, such as that of an installed package. */
const CHOSEN = process.env.FLOTILLA_TEST_PROGRAM
const BUILT = CHOSEN ?? path.join(ROOT, 'dist', 'tools', 'flotilla.js')

let isBuilt: boolean | undefined

/** The command that runs a store with a configuration file. */
export function storeCommand(configFile: string): string[] {
  return runsBuild()
    ? [process.execPath, BUILT, 'start', '-c', configFile]
    : [process.execPath, path.join(HERE, 'run-store.ts'), configFile]
}

/** The command that runs a gateway without a store. */
export function gatewayCommand(configFile: string): string[] {
  return cliCommand('gateway', '-c', configFile)
}

export function cliCommand(...args: readonly string[]): string[] {
  const program = runsBuild() ? BUILT : path.join(ROOT, 'tools', 'flotilla.ts')
  return [process.execPath, program, ...args]
}

function runsBuild(): boolean {
  isBuilt ??= CHOSEN !== undefined || IS_BUILT || buildIsCurrent()
  return isBuilt
}

/** The command that runs the embedded broker on a port of 127.0.0.1. */
export function brokerCommand(port: number): string[] {
  return [process.execPath, path.join(HERE, `run-broker.${IS_BUILT ? 'js' : 'ts'}`), String(port)]
}

function buildIsCurrent(): boolean {
  if (!existsSync(BUILT)) return false
  const builtMs = statSync(BUILT).mtimeMs
  return ['src', 'shard-map', 'tools'].every((folder) => newestMs(path.join(ROOT, folder)) <= builtMs)
}

function newestMs(folder: string): number {
  let newest = 0
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const file = path.join(folder, entry.name)
    newest = Math.max(newest, entry.isDirectory() ? newestMs(file) : statSync(file).mtimeMs)
  }
  return newest
}
