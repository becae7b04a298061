/** A fault that one lane of the nemesis injects and then heals while the workload runs. */
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/base/index.ts'
import type { ChaosCluster } from './chaos-cluster.ts'

export interface Fault {
  readonly name: string
  /** Relative frequency. */
  readonly weight: number
  /** Returns why the fault is unavailable in this environment, if it is. */
  impossible?(chaos: ChaosCluster): string | undefined
  /**
   * Resolves once the fault is healed and the affected stores serve again, or with `not now` if active faults prevent
   * it.
   */
  run(chaos: ChaosCluster, random: SeededRandom, mark: Mark): Promise<'done' | 'not now'>
}

/** Records the start and end of a fault for the report. */
export interface Mark {
  begins(what: string): void
  /**
   * Keeps the fault active, and resolves with the time that has passed. The nemesis waits for `durationMs`. The health
   * test waits until a store reports one of the `findings`.
   */
  lasts(durationMs: number, ...findings: readonly string[]): Promise<number>
  ends(): void
}

export async function hold(random: SeededRandom, leastMs: number, mostMs: number): Promise<void> {
  await delay(random.between(leastMs, mostMs))
}

/** Reserves a store. Half of the time it prefers the one with the most leaders. */
export async function oneStore(chaos: ChaosCluster, random: SeededRandom): Promise<readonly string[]> {
  const leader = random.chance(500) ? await busiestLeader(chaos) : undefined
  const chosen = leader === undefined ? [] : chaos.reserve(1, random, (id) => id === leader)
  return chosen.length > 0 ? chosen : chaos.reserve(1, random)
}

/** Undefined if no store responds. */
async function busiestLeader(chaos: ChaosCluster): Promise<string | undefined> {
  const [via] = chaos.sound
  if (via === undefined) return undefined
  try {
    const counts = new Map<string, number>()
    for (const { leader } of await chaos.cluster.shards(via))
      if (leader !== null) counts.set(leader, (counts.get(leader) ?? 0) + 1)
    return [...counts].sort((left, right) => right[1] - left[1])[0]?.[0]
  } catch {
    // Other faults may prevent a response. The caller then picks at random.
    return undefined
  }
}
