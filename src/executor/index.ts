/** Evaluates the commands of application state machines. See docs/internals/machines.md. */
export { Executor } from './executor.ts'
export { type MachineTable, toMachineTable } from './machine-table.ts'
