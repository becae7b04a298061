/** `bench run` and the measuring step that `compare` shares with it. */

export { preloadInBatches } from './batch-preload.ts'
export {
  createDataSet,
  type DataSet,
  type LoadShape,
  type Measurement,
  measure,
  measureTransactions,
  measureYcsb,
  preload,
} from './measure.ts'
export { violationsText } from './report.ts'
export { runCommand } from './run-command.ts'
export {
  DEFAULT_ENDPOINTS,
  decimal,
  durationMs,
  parseHttpEndpoint,
  parseRunFlags,
  type RunFlags,
  TARGETS,
  TRANSACTIONS_FORM,
  UsageError,
  WORKLOADS,
  whole,
} from './run-options.ts'
