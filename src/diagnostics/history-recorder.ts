/**
 * Records a store's two-week metric history, sampled every ten seconds and annotated with events. Disk errors lose
 * samples but do not affect the store.
 */
import path from 'node:path'
import { z } from 'zod'
import { type Clock, type EventSink, type EventType, FIGURE_NAMES, SerialQueue, type Timer } from '../base/index.ts'
import type { QueryDiagnostics } from '../gateway/index.ts'
import {
  type EventBus,
  EventHistory,
  type Figures,
  HISTORY_RETENTION_MS,
  HISTORY_STEP_MS,
  MetricHistory,
} from '../observe/index.ts'

const FOLDER = 'history'
const MARKS_FOLDER = 'marks'
/** Segments of 1 MiB. Enough for a thousand elections per day for two weeks. */
const MARK_SEGMENTS_MAX = 4

/** Events that can explain a change in a metric. Each is emitted by only one store, which avoids duplicates. */
export const MARKS: readonly EventType[] = [
  'node_started',
  'node_stopping',
  'store_failed',
  'quorum_lost',
  'leaders_missing',
  'leaders_restored',
  'election_won',
  'operator_finished',
  'config_changed',
  'store_suspected',
  'store_down',
  'store_up',
  'disk_filling',
  'disk_reserve_reached',
  'formats_raised',
]

const STEPS_MAX = 2_000
const MARKS_MAX = 5_000

const querySchema = z.object({
  fromMs: z.number().min(0),
  stepMs: z.int().min(HISTORY_STEP_MS).max(HISTORY_RETENTION_MS),
  steps: z.int().min(1).max(STEPS_MAX),
  /** The end time for annotations, which may be later than the last sample. */
  untilMs: z.number(),
  /** Unknown names are ignored. */
  names: z.array(z.string()),
})

export interface HistoryRecorderOptions {
  /** If undefined, the history is kept in memory. */
  readonly dir: string | undefined
  readonly clock: Clock
  readonly bus: Pick<EventBus, 'add' | 'flush'>
  readonly events: EventSink
  /** Returns the sample for the interval since the previous call. */
  readonly read: (passedMs: number) => Figures
}

export class HistoryRecorder {
  readonly #options: HistoryRecorderOptions
  readonly #figures: MetricHistory
  readonly #marks: EventHistory
  readonly #unfollow: () => void
  #timer: Timer | undefined
  #takenMs: number
  #isBroken = false
  /** The replicas without a leader in the previous sample, and how many of them an event has reported. */
  #leaderless = 0
  #reportedLeaderless = 0
  readonly #writes = new SerialQueue()

  private constructor(options: HistoryRecorderOptions, figures: MetricHistory, marks: EventHistory) {
    this.#options = options
    this.#figures = figures
    this.#marks = marks
    this.#takenMs = options.clock.nowMs()
    const output = { name: 'marks', write: marks.write.bind(marks) }
    this.#unfollow = options.bus.add({ output, types: MARKS })
    this.#arm()
  }

  /** If the directory is unusable, emits `history_failed` and falls back to memory. */
  static async open(options: HistoryRecorderOptions): Promise<HistoryRecorder> {
    const { dir, clock, events } = options
    const wallMs = (): number => clock.wallMs()
    const openIn = async (folder: string | undefined): Promise<HistoryRecorder> => {
      const directory = folder === undefined ? undefined : path.join(folder, MARKS_FOLDER)
      const figures = await MetricHistory.open(folder, wallMs())
      try {
        const marks = await EventHistory.open({ directory, wallMs, segmentsMax: MARK_SEGMENTS_MAX })
        return new HistoryRecorder(options, figures, marks)
      } catch (error) {
        await figures.close()
        throw error
      }
    }
    if (dir === undefined) return openIn(undefined)
    return openIn(path.join(dir, FOLDER)).catch((error: unknown) => {
      events.emit({ type: 'history_failed', data: { error: String(error) } })
      return openIn(undefined)
    })
  }

  readonly query: QueryDiagnostics = async (_topic, query) => {
    const parsed = querySchema.safeParse(query)
    if (!parsed.success) return undefined
    const { fromMs, stepMs, steps, untilMs } = parsed.data
    const names = FIGURE_NAMES.filter((name) => parsed.data.names.includes(name))
    const marks = await this.#marks.query({ sinceMs: fromMs }, MARKS_MAX)
    return {
      figures: await this.#figures.read({ fromMs, stepMs, steps, names }),
      marks: marks.filter(({ ts }) => Date.parse(ts) >= fromMs && Date.parse(ts) <= untilMs),
    }
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    await this.#options.bus.flush()
    this.#unfollow()
    await this.#writes.settled()
    await this.#marks.close()
    await this.#figures.close()
  }

  /** Aligns samples to the wall clock, so that all stores use the same intervals. */
  #arm(): void {
    const { clock } = this.#options
    const leftMs = HISTORY_STEP_MS - (clock.wallMs() % HISTORY_STEP_MS)
    // If the timer fired early, skip to the next boundary to avoid a duplicate sample.
    this.#timer = clock.after(leftMs < HISTORY_STEP_MS / 10 ? leftMs + HISTORY_STEP_MS : leftMs, () => {
      this.#take()
      this.#arm()
    })
  }

  /** Only a leader emits `quorum_lost`, so that event is absent if the leader is among the stores that failed. */
  #reportLeaderless(replicas: number): void {
    const { events } = this.#options
    // A single sample may fall within an election.
    const hasGrown = Math.min(replicas, this.#leaderless) > this.#reportedLeaderless
    if (hasGrown) events.emit({ type: 'leaders_missing', data: { replicas } })
    else if (replicas === 0 && this.#reportedLeaderless > 0) events.emit({ type: 'leaders_restored' })
    this.#reportedLeaderless = hasGrown ? replicas : Math.min(replicas, this.#reportedLeaderless)
    this.#leaderless = replicas
  }

  #take(): void {
    const { clock, read, events } = this.#options
    const nowMs = clock.nowMs()
    const figures = read(nowMs - this.#takenMs)
    this.#takenMs = nowMs
    this.#reportLeaderless(figures.leaderless ?? 0)
    const wallMs = clock.wallMs()
    this.#writes
      .run(() => this.#figures.write(wallMs, figures))
      .then(
        () => {
          this.#isBroken = false
        },
        (error: unknown) => {
          // Report only the first of consecutive failures. The storage layer decides whether the store must stop.
          if (!this.#isBroken) events.emit({ type: 'history_failed', data: { error: String(error) } })
          this.#isBroken = true
        },
      )
  }
}
