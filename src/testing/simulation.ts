/** What people ask of a simulation and what it tells them. Only types, and none of the cluster inside of it: their users compile nothing else. */
import type { Key } from '../../shard-map/index.ts'
import type { HighestUse } from './check/index.ts'
import type { FaultFamily } from './fault-families.ts'

export interface WorldWishes {
  readonly stores?: number | undefined
  readonly shards?: number | undefined
  readonly clients?: number | undefined
  /** Above 1, processes are spread over this many hosts with a broker each, and host faults are injected. */
  readonly brokers?: number | undefined
}

export interface SimulationOptions extends WorldWishes {
  /** A whole number from 0 to 2^53. It decides everything that the other options leave open. */
  readonly seed: number
  /** How long faults go on, in ticks of 50 virtual milliseconds; 1,200 when absent. */
  readonly ticks?: number | undefined
  /** Which families of faults may happen; a mix drawn from the seed when absent. */
  readonly faults?: readonly FaultFamily[] | undefined
  /** Gets every line of the trace as it happens. Slow. */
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
  /** The most that any store used of what must stay bounded. */
  readonly resources: readonly HighestUse[]
  readonly families: readonly FaultFamily[]
  readonly shape: string
}

export interface SimulationFailure {
  readonly message: string
  readonly timeMs: number
  readonly group: number | undefined
  readonly keys: readonly Key[] | undefined
  /** When it happened, in virtual milliseconds, where that was long before it was noticed. */
  readonly fromMs?: number
  readonly toMs?: number
}
