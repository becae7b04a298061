import type { BrokerKind } from '../cluster/broker-process.ts'
import type { Stage, StageOptions } from './stage.ts'

/** A demonstration scenario and its settings. */
export interface ScenarioSettings {
  readonly broker: BrokerKind
  /** The final data size. */
  readonly megabytes: number
  /** How long a balanced cluster must run no operators. */
  readonly stillSeconds: number
  readonly clients: number
}

export interface Scenario {
  readonly name: string
  /** A one-line description. */
  readonly shows: string
  readonly stage: (settings: ScenarioSettings) => Pick<StageOptions, 'stores' | 'shards' | 'placement'>
  readonly play: (stage: Stage, settings: ScenarioSettings) => Promise<void>
}

/** Keys for the checked workload, spread over the bulk key range. */
export function checkedKeys(count: number): string[] {
  return Array.from(
    { length: count },
    (_, i) =>
      `fill/${Math.floor((i * 0x1_0000_0000) / count)
        .toString(16)
        .padStart(8, '0')}!`,
  )
}

/** A light load, because clients and stores share the machine. */
export const LOAD = { thinkMs: 10, writes: 40 } as const
