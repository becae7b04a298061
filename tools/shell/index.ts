/** The interactive shells, which add aliases, history and completion to the CLI commands. */
export { CLUSTER_DIALECT, type Dialect, storeDialect } from './dialect.ts'
export { runShell } from './shell.ts'
