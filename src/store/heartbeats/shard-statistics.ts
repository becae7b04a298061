import { mayNeedSpreading, type PlanSettings } from '../../../shard-map/index.ts'
import type { ShardStats } from '../../protocol/index.ts'
import { SAMPLES_MIN } from '../replica/key-sampler.ts'
import type { Replica } from '../replica/replica.ts'

/** Builds the shard statistics for heartbeats, and decides which changes are significant enough to report. */

/** Key samples are sent only for the busiest shards, since the planners would ignore the others. */
const SAMPLED_SHARDS_MAX = 16
const SAMPLE_BYTES_MAX = 64 * 1024

export function statisticsOf(replica: Replica): ShardStats {
  const { bytes, keys, load, members, merging } = replica
  const { silent, behind } = members
  return {
    bytes,
    keys,
    load: load.rates,
    silent,
    behind,
    samples: [],
    hotKeys: [],
    mergingInto: merging?.target.id,
    isTentative: !replica.isSized || load.isWarmingUp,
    comparedMs: replica.comparedMs,
  }
}

/** Returns statistics with key samples for the busiest replicas, within a total size limit. */
export function sampleBusiest(replicas: readonly Replica[], settings: PlanSettings): Map<number, ShardStats> {
  const ops = ({ load: { rates } }: Replica): number => rates.readsPerSecond + rates.writesPerSecond
  const busiest = replicas.filter(({ load }) => (load.sampler?.size ?? 0) >= SAMPLES_MIN)
  busiest.sort((a, b) => ops(b) - ops(a) || a.group - b.group)
  const figures = new Map<number, ShardStats>()
  let bytes = 0
  for (const replica of busiest.slice(0, SAMPLED_SHARDS_MAX)) {
    const { load, group } = replica
    const stable = load.sampler?.stableParts(isSplitForWrites(load.rates, settings) ? 'write' : undefined) ?? []
    const isSequential = stable.length === 0
    const samples = isSequential ? (load.sampler?.parts(SAMPLES_MIN) ?? []) : stable
    const hotKeys = load.sampler?.hotKeys(load.rates) ?? []
    for (const { key } of [...samples, ...hotKeys]) bytes += key.length
    if (bytes > SAMPLE_BYTES_MAX) break
    figures.set(group, { ...statisticsOf(replica), samples, isSequential, hotKeys })
  }
  return figures
}

/** Below the split rate, only the writes can cause a split, so its key must divide them. */
function isSplitForWrites(load: ShardStats['load'], settings: PlanSettings): boolean {
  return mayNeedSpreading(load, settings) && load.readsPerSecond + load.writesPerSecond < settings.split.opsPerSecond
}

/** An allocation-free check that an idle shard has nothing to report, which is the common case on a large store. */
export function isUnchanged({ bytes, keys, isSized, load, members, merging }: Replica, known: ShardStats): boolean {
  return (
    load.isIdle &&
    known.isTentative === !isSized &&
    bytes === known.bytes &&
    keys === known.keys &&
    known.load.readsPerSecond + known.load.writesPerSecond === 0 &&
    members.silent.length + members.behind.length + known.silent.length + known.behind.length === 0 &&
    known.samples.length + known.hotKeys.length === 0 &&
    merging?.target.id === known.mergingInto
  )
}

/** Whether the statistics differ enough from the last report to affect scheduling. */
export function isSignificant(figures: ShardStats, known: ShardStats): boolean {
  const { bytes, keys, load, silent, behind, samples, hotKeys } = figures
  return (
    // Samples age quickly, and reported ones must be cleared when the shard is no longer busy.
    samples.length + hotKeys.length > 0 ||
    known.samples.length + known.hotKeys.length > 0 ||
    figures.mergingInto !== known.mergingInto ||
    figures.isTentative !== known.isTentative ||
    differs(bytes, known.bytes, 4096) ||
    differs(keys, known.keys, 16) ||
    differs(load.readsPerSecond, known.load.readsPerSecond, 4) ||
    differs(load.writesPerSecond, known.load.writesPerSecond, 4) ||
    // The driver extrapolates the duration of a silence itself.
    !isSame(silent, known.silent, ({ store }) => store) ||
    !isSame(behind, known.behind, (store) => store)
  )
}

function isSame<T>(values: readonly T[], known: readonly T[], nameOf: (value: T) => string): boolean {
  return values.length === known.length && values.every((value, i) => nameOf(value) === nameOf(known[i] as T))
}

/** Whether the value changed by more than both 10% and `least`, or to or from zero. */
function differs(value: number, known: number, least: number): boolean {
  if (value === 0 || known === 0) return value !== known
  return Math.abs(value - known) > Math.max(least, known / 10)
}
