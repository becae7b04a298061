/** Follows the change stream like a continuous backup. Its changes are checked like those of a watch. */
import { SeededRandom } from '../../base/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { type Router, tokenCoverage, tokenReaches } from '../../router/index.ts'
import type { KeyChange, WatchRecord } from '../check/index.ts'
import type { World } from '../sim/world.ts'
import { expectedError } from './operations.ts'

const ALL = { start: '', end: undefined }
const OPTIONS = { timeoutMs: 3_000 }
const PAUSE_MS_MAX = 1_000

export class StreamFollower {
  readonly #world: World
  readonly #random: SeededRandom
  /** A lost history starts a new record. */
  readonly #records: { readonly establishedMs: number; readonly changes: KeyChange[] }[] = []
  #position: string | undefined

  constructor(world: World) {
    this.#world = world
    this.#random = new SeededRandom(world.settings.seed, 'stream reader')
  }

  records(isWhole: boolean): WatchRecord[] {
    const current = this.#position === undefined ? undefined : this.#records.at(-1)
    return this.#records.map((record) => ({
      ...record,
      ...ALL,
      name: 'the change stream',
      isInitial: false,
      isWhole: isWhole && record === current,
    }))
  }

  async run(): Promise<void> {
    const world = this.#world
    world.streams.push(this)
    while (!world.isOver) {
      const gateway = this.#random.pick(world.gateways())
      let isDone = false
      gateway?.process.arrival(0, () => {
        void this.#advance(gateway.router)
          .catch((error: unknown) => gateway.process.isAlive && this.#failed(error))
          .finally(() => {
            isDone = true
          })
      })
      do await world.sleep(this.#random.between(10, PAUSE_MS_MAX))
      while (!isDone && gateway?.process.isAlive === true)
    }
  }

  async #advance(router: Router): Promise<void> {
    const world = this.#world
    const isStale = this.#position !== undefined && this.#random.chance(700)
    const confirmed = this.#random.chance(300) ? 'snapshot' : 'linearizable'
    const { position: goal } = await router.position(ALL, isStale ? 'stale' : confirmed, OPTIONS)
    if (this.#position === undefined) {
      this.#records.push({ establishedMs: world.nowMs, changes: [] })
      this.#position = goal
    }
    if (!isStale && !tokenReaches(ALL, goal, this.#position))
      world.fail(`a ${confirmed} position precedes an earlier one`)
    const { position, changes } = await router.changes(ALL, this.#position, goal, OPTIONS)
    const isCovered = tokenCoverage(ALL, goal)
    this.#position = position
    for (const { key, revision, value, dueMs } of changes) {
      if (!isCovered(key, revision))
        world.fail(`the change stream returned revision ${revision} of ${key}, which is beyond its goal`)
      if (dueMs === undefined) this.#records.at(-1)?.changes.push({ key, revision, isDeletion: value === undefined })
      world.counts.add('(entries of the change stream)')
    }
  }

  #failed(error: unknown): void {
    if (error instanceof FlotillaError && error.code === 'WATCH_COMPACTED') this.#position = undefined
    else if (expectedError(error) === undefined) this.#world.fail(`the change stream failed: ${(error as Error).stack}`)
  }
}
