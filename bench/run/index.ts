/** `bench run`, `bench clean`, and the measuring step that `compare` shares with `run`. */

export { preloadInBatches } from './batch-preload.ts'
export { addClean, addRun, valuesOption } from './commands.ts'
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
export type { RunContext } from './run-context.ts'
export {
  decimal,
  durationMs,
  parseHttpEndpoint,
  parseRunFlags,
  type RunFlags,
  UsageError,
  whole,
} from './run-options.ts'
