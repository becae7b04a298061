/** The application state machines of one store. */
import { type AnyMachine, defineMachine, invalidArgument } from '../client/index.ts'

export type MachineTable = ReadonlyMap<string, AnyMachine>

/** Throws INVALID_ARGUMENT for an invalid definition or a repeated name. */
export function toMachineTable(machines: readonly AnyMachine[] = []): MachineTable {
  if (!Array.isArray(machines) || machines.some((machine) => typeof machine !== 'object'))
    throw invalidArgument('machines must be an array of results of defineMachine')
  const table = new Map<string, AnyMachine>()
  for (const machine of machines.map(defineMachine)) {
    if (table.has(machine.name))
      throw invalidArgument(`machines must have unique names, but ${machine.name} appears twice`)
    table.set(machine.name, machine)
  }
  return table
}
