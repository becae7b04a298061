/** Loads the modules listed in the `machines` setting. */
import { pathToFileURL } from 'node:url'
import type { AnyMachine } from '../../client/index.ts'
import { invalidOption } from '../../client/index.ts'
import { type MachineTable, toMachineTable } from '../../executor/index.ts'

/** Collects every export that is a machine or an array of machines. Paths are relative to the working directory. */
export async function loadMachines(paths: readonly string[]): Promise<MachineTable> {
  const machines = new Set<AnyMachine>()
  for (const path of paths) {
    const module: object = await import(pathToFileURL(path).href).catch((error: unknown) => {
      throw invalidOption(`machines: ${path} cannot be loaded: ${String(error)}`)
    })
    const found = Object.values(module).flat().filter(isMachine)
    if (found.length === 0) throw invalidOption(`machines: ${path} must export a result of defineMachine`)
    for (const machine of found) machines.add(machine)
  }
  return toMachineTable([...machines])
}

/** Structural, because the module may have imported another copy of this package. */
function isMachine(value: unknown): value is AnyMachine {
  return typeof value === 'object' && value !== null && 'name' in value && 'apply' in value
}
