import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock } from '../../base/index.ts'
import type { LeaderCalls } from '../leader-calls.ts'
import { HEAT_STEP_MS, type HeatHistory, type HeatStep } from './heat-history.ts'

/**
 * Copies the heat map history from the leader of group 1 to its followers, so that it survives a failover. The data is
 * only diagnostic: followers poll for it on a best-effort basis and keep it in memory.
 */
const POLL_INTERVAL_MS = 5_000
const TIMEOUT_MS = 2_000
/** Limits per response. A follower that is far behind requests the rest separately. */
const STEPS_MAX = 60
const KEY_CHARS_MAX = 256 * 1024

/** The wire form of an interval: its number, and the start key, read rate and write rate of each column. */
type StepDocument = readonly [number: number, columns: readonly (readonly [string, number, number])[]]

export class HeatCopy {
  readonly #heat: HeatHistory
  readonly #calls: Pick<LeaderCalls, 'callStore'>
  readonly #clock: Clock
  #polledMs = Number.NEGATIVE_INFINITY

  constructor(heat: HeatHistory, calls: Pick<LeaderCalls, 'callStore'>, clock: Clock) {
    this.#heat = heat
    this.#calls = calls
    this.#clock = clock
  }

  /** Called periodically on a follower of group 1. Polls the leader if a new interval should be complete. */
  follow(leader: StoreId): void {
    const nowMs = this.#clock.nowMs()
    const { last } = this.#heat
    const isNewer = Math.floor(this.#clock.wallMs() / HEAT_STEP_MS) - 1 > last
    if (!isNewer || nowMs < this.#polledMs + POLL_INTERVAL_MS) return
    this.#polledMs = nowMs
    const request = { kind: 'operate', request: { what: 'heat-steps', after: last } } as const
    this.#calls.callStore(leader, request, TIMEOUT_MS, (reply) => {
      // Deposed leaders reject this request.
      if (reply?.kind !== 'operate' || !reply.answer.ok) return
      const steps = readSteps(reply.answer.document)
      this.#heat.learn(steps)
      if (steps.length === STEPS_MAX) this.#polledMs = Number.NEGATIVE_INFINITY
    })
  }
}

export function stepsDocument(heat: HeatHistory, after: number): object {
  const steps = heat.after(after, STEPS_MAX, KEY_CHARS_MAX)
  return {
    steps: steps.map(
      ({ number, columns }): StepDocument => [
        number,
        columns.map(({ start, reads, writes }) => [start, reads, writes]),
      ],
    ),
  }
}

/** Skips intervals with an unknown shape, which may come from a newer release. */
function readSteps(document: unknown): readonly HeatStep[] {
  const { steps } = (document ?? {}) as { readonly steps?: unknown }
  if (!Array.isArray(steps)) return []
  return steps.filter(isStep).map(([number, columns]) => ({
    number,
    columns: columns.map(([start, reads, writes]) => ({ start, reads, writes })),
  }))
}

function isStep(step: unknown): step is StepDocument {
  if (!Array.isArray(step) || !Number.isSafeInteger(step[0]) || !Array.isArray(step[1])) return false
  return step[1].every(
    (column) =>
      Array.isArray(column) &&
      typeof column[0] === 'string' &&
      typeof column[1] === 'number' &&
      typeof column[2] === 'number',
  )
}
