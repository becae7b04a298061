import type { Key, Shard, ShardId } from '../../shard-map/index.ts'
import type { Load } from '../protocol/index.ts'
import type { LedPicture } from './liveness.ts'

/**
 * Which keys were busy when: the last hour, in steps of 15 seconds of the clock on the wall, as the placement driver's leader heard it. Within a busy shard the
 * samples of its keys say where the load was. Bounded in memory whatever the cluster. The other members of group 1 copy each step that is over
 * (`heat-copy.ts`), so the next leader goes on with it.
 */
export const HEAT_STEP_MS = 15_000
const STEPS_MAX = 240
/** Per step; neighbours that are not busy become one. */
const COLUMNS_MAX = 64
const BUCKETS_MAX = 128
/** Leaders of shards tell a new leader of group 1 what they have within a second or two. What it saw of a step for less than this is not all. */
const WATCHED_MS_MIN = 5_000

/** A part of the key space, from `start` up to the next one's. */
interface Column {
  readonly start: Key
  reads: number
  writes: number
}

export interface HeatStep {
  /** How many steps there were before it since 1970. */
  readonly number: number
  readonly columns: readonly Readonly<Column>[]
}

/** The most that was heard of a shard during a step. A shard without requests has none. */
interface Peak {
  readonly range: number
  readonly load: Load
  readonly samples: LedPicture['samples']
}

/** Steps in order of time, each a row, without numbers where nobody looked; buckets are named by their first keys. Times are on the wall clock, rates per second. */
export interface HeatMap {
  readonly fromMs: number
  readonly toMs: number
  readonly buckets: readonly Key[]
  readonly reads: readonly (readonly (number | null)[])[]
  readonly writes: readonly (readonly (number | null)[])[]
}

export class HeatHistory {
  #steps: HeatStep[] = []
  readonly #peaks = new Map<ShardId, Peak>()
  /** As they were when somebody looked last. */
  #shards: readonly Shard[] = []
  #led: ReadonlyMap<ShardId, LedPicture> | undefined
  #revision: number | undefined
  #step: number | undefined
  #watchedSinceMs = 0
  #watchedMs = 0

  /** This store begins or ceases to lead group 1, and has seen nothing of the running step. */
  restart(): void {
    this.#peaks.clear()
    this.#step = undefined
  }

  /**
   * Called often. Of each shard the most that was heard in a step counts: a shard whose leader moves is led by nobody for a moment, and its next leader counts
   * requests from the beginning. `led` is without shards whose leaders are silent. `nowMs` measures, `wallMs` is for people. `revision`: see `Liveness.ledRevision`; there may be thousands of shards
   * of which nothing is heard.
   */
  note(
    shards: readonly Shard[],
    led: ReadonlyMap<ShardId, LedPicture>,
    nowMs: number,
    wallMs: number,
    revision?: number,
  ): void {
    const step = Math.floor(wallMs / HEAT_STEP_MS)
    const isSame = step === this.#step && shards === this.#shards && led === this.#led
    if (step !== this.#step) {
      if (this.#step !== undefined && this.#watchedMs >= WATCHED_MS_MIN)
        this.#keep({ number: this.#step, columns: joined(columnsOf(this.#shards, this.#peaks), COLUMNS_MAX) })
      this.#peaks.clear()
      this.#step = step
      this.#watchedSinceMs = nowMs
    }
    this.#watchedMs = nowMs - this.#watchedSinceMs
    if (isSame && revision !== undefined && revision === this.#revision) return
    this.#revision = revision
    this.#shards = shards
    this.#led = led
    for (const { id, epoch } of shards) {
      const picture = led.get(id)
      if (picture === undefined) continue
      const peak = this.#peaks.get(id)
      // What a shard did before it was split is not what its left part did.
      if (peak?.range === epoch.range && total(peak.load) >= total(picture.load)) continue
      if (total(picture.load) === 0) this.#peaks.delete(id)
      else this.#peaks.set(id, { range: epoch.range, load: picture.load, samples: picture.samples })
    }
  }

  #keep(step: HeatStep): void {
    // Somebody has set the clock back.
    this.#steps = this.#steps.filter(({ number }) => number <= step.number)
    if (this.#steps.at(-1)?.number === step.number) return
    this.#steps.push(step)
    while ((this.#steps[0]?.number ?? step.number) <= step.number - STEPS_MAX) this.#steps.shift()
  }

  /** The number of the last step that is known. */
  get last(): number {
    return this.#steps.at(-1)?.number ?? 0
  }

  /** The oldest of the steps after that number, at most so many and so large together, but one at least if there is one. */
  after(number: number, stepsMax: number, keyCharsMax: number): readonly HeatStep[] {
    const wanted = this.#steps.filter((step) => step.number > number).slice(0, stepsMax)
    let chars = 0
    const fits = wanted.findIndex(({ columns }, place) => {
      chars += columns.reduce((sum, { start }) => sum + start.length, 0)
      return place > 0 && chars > keyCharsMax
    })
    return fits < 0 ? wanted : wanted.slice(0, fits)
  }

  /** From another member of group 1. */
  learn(steps: readonly HeatStep[]): void {
    for (const step of steps) if (step.number > this.last) this.#keep(step)
  }

  map(wallMs: number): HeatMap {
    const steps = this.#withoutHoles()
    const first = steps[0]?.number
    const fromMs = first === undefined ? wallMs : first * HEAT_STEP_MS
    const buckets = bucketsOf(this.#steps)
    const unknown = new Array<null>(buckets.length).fill(null)
    const rows = steps.map(({ columns }) => (columns === undefined ? undefined : rowOf(columns, buckets)))
    return {
      fromMs,
      toMs: fromMs + steps.length * HEAT_STEP_MS,
      buckets,
      reads: rows.map((row) => row?.reads ?? unknown),
      writes: rows.map((row) => row?.writes ?? unknown),
    }
  }

  /** Every step from the first to the last. One that ended while a leader of group 1 was elected is like the one before it; of longer gaps nothing is known. */
  #withoutHoles(): readonly { readonly number: number; readonly columns: HeatStep['columns'] | undefined }[] {
    return this.#steps.flatMap((step, place) => {
      const before = this.#steps[place - 1]
      if (before === undefined) return [step]
      const missing = step.number - before.number - 1
      const columns = missing === 1 ? before.columns : undefined
      return [...Array.from({ length: missing }, (_, i) => ({ number: before.number + 1 + i, columns })), step]
    })
  }
}

function total({ readsPerSecond, writesPerSecond }: Load): number {
  return readsPerSecond + writesPerSecond
}

/** The whole key space, in order. Shards that are sampled are cut at their samples. */
function columnsOf(shards: readonly Shard[], peaks: ReadonlyMap<ShardId, Peak>): Column[] {
  const columns: Column[] = []
  for (const { id, start } of shards) {
    const picture = peaks.get(id)
    const { readsPerSecond: reads = 0, writesPerSecond: writes = 0 } = picture?.load ?? {}
    const last = columns.at(-1)
    if (reads + writes === 0) {
      if (last === undefined || last.reads + last.writes > 0) columns.push({ start, reads: 0, writes: 0 })
      continue
    }
    const samples = picture?.samples ?? []
    const hitsTotal = samples.reduce((sum, { hits }) => sum + hits, 0)
    if (hitsTotal === 0) {
      columns.push({ start, reads, writes })
      continue
    }
    for (const [i, { key, hits }] of samples.entries()) {
      const share = hits / hitsTotal
      columns.push({ start: i === 0 ? start : key, reads: reads * share, writes: writes * share })
    }
  }
  return columns
}

/**
 * At most `columnsMax` columns of the same total. Two neighbours that stay apart have together more than twice the average share, which bounds how many
 * there can be.
 */
function joined(columns: readonly Readonly<Column>[], columnsMax: number): Column[] {
  if (columns.length <= columnsMax) return [...columns]
  const sum = columns.reduce((sum, { reads, writes }) => sum + reads + writes, 0)
  const shareMax = sum / (columnsMax / 2 - 1)
  const parts: Column[] = []
  for (const { start, reads, writes } of columns) {
    const last = parts.at(-1)
    if (last === undefined || last.reads + last.writes + reads + writes > shareMax) parts.push({ start, reads, writes })
    else {
      last.reads += reads
      last.writes += writes
    }
  }
  return parts
}

/** Bounds that suit all steps together. */
function bucketsOf(steps: readonly HeatStep[]): Key[] {
  const weights = new Map<Key, number>([['', 0]])
  for (const { columns } of steps) {
    for (const { start, reads, writes } of columns) weights.set(start, (weights.get(start) ?? 0) + reads + writes)
  }
  const all = [...weights].sort(([a], [b]) => (a < b ? -1 : 1))
  return joined(
    all.map(([start, weight]) => ({ start, reads: weight, writes: 0 })),
    BUCKETS_MAX,
  ).map(({ start }) => start)
}

/** One step's columns over the buckets; a column that reaches over several is spread evenly. */
function rowOf(columns: readonly Readonly<Column>[], buckets: readonly Key[]): { reads: number[]; writes: number[] } {
  const reads = new Array<number>(buckets.length).fill(0)
  const writes = new Array<number>(buckets.length).fill(0)
  let first = 0
  for (const [i, column] of columns.entries()) {
    const end = columns[i + 1]?.start
    while (first + 1 < buckets.length && (buckets[first + 1] as Key) <= column.start) first++
    let last = first
    while (last + 1 < buckets.length && (end === undefined || (buckets[last + 1] as Key) < end)) last++
    const width = last - first + 1
    for (let bucket = first; bucket <= last; bucket++) {
      reads[bucket] = (reads[bucket] ?? 0) + column.reads / width
      writes[bucket] = (writes[bucket] ?? 0) + column.writes / width
    }
  }
  return { reads: reads.map(rounded), writes: writes.map(rounded) }
}

function rounded(rate: number): number {
  return Math.round(rate * 10) / 10
}
