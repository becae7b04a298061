/** The process environment of `bench run` and `bench clean`. */
import type { Clock } from '../../src/base/index.ts'
import type { Terminal } from '../terminal.ts'

export interface RunContext {
  readonly clock: Clock
  /** The invocation prefix, for help and reports. */
  readonly command: string
  /** The default endpoints for Flotilla over HTTP; undefined for the standard ports. */
  readonly endpoints: string | undefined
  /** Distinguishes this run's values from earlier ones. */
  readonly runId: number
  readonly terminal: Terminal
  readonly print: (line: string) => void
  readonly printError: (line: string) => void
}
