/** The options and result of a simulation. These public types must not import cluster internals. */
import type { Key } from '../../shard-map/index.ts'
import type { HighestUse } from './check/index.ts'
import type { FaultFamily } from './nemesis/fault-families.ts'

export interface WorldOverrides {
  readonly stores?: number | undefined
  readonly shards?: number | undefined
  readonly clients?: number | undefined
  /** Above 1, processes are spread over this many hosts with a broker each, and host faults are injected. */
  readonly brokers?: number | undefined
}

export interface SimulationOptions extends WorldOverrides {
  /** An integer from 0 to 2^53. It determines everything that the other options do not. */
  readonly seed: number
  /** The duration of the fault phase, in ticks of 50 virtual milliseconds. Defaults to 1,200. */
  readonly ticks?: number | undefined
  /** The enabled fault families. By default, the seed selects a subset. */
  readonly faults?: readonly FaultFamily[] | undefined
  /** Receives every trace line, which slows the run. */
  readonly onLine?: ((line: string) => void) | undefined
}

export interface SimulationResult {
  readonly seed: number
  readonly ok: boolean
  readonly failure: SimulationFailure | undefined
  /** The last lines of the trace that concern the failure. */
  readonly trace: readonly string[]
  /** Two runs with equal options have equal hashes. */
  readonly traceHash: string
  readonly virtualMs: number
  readonly events: number
  readonly operations: {
    readonly done: number
    readonly refused: number
    readonly none: number
    readonly unknown: number
  }
  /** How many operations of each kind were done. */
  readonly operationKinds: Readonly<Record<string, number>>
  /** How often each kind of fault happened. */
  readonly faults: Readonly<Record<string, number>>
  /** The peak use of each bounded resource. */
  readonly resources: readonly HighestUse[]
  readonly families: readonly FaultFamily[]
  readonly shape: string
}

export interface SimulationFailure {
  readonly message: string
  readonly timeMs: number
  readonly group: number | undefined
  readonly keys: readonly Key[] | undefined
  /** The virtual time range of a failure that was detected later. */
  readonly fromMs?: number
  readonly toMs?: number
}
