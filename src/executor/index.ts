/** Evaluates the commands of application state machines. See docs/internals/machines.md. */
export { Executor } from './executor.ts'
export { LocalHost } from './local-host.ts'
export {
  type Evaluation,
  type GroupReads,
  type GroupTask,
  type Interruption,
  type IsolatedHost,
  toPlainError,
} from './machine-host.ts'
export { type MachineTable, toMachineTable } from './machine-table.ts'
export { fault, stackOf } from './rejection.ts'
