/**
 * The chaos workload: register operations, batches, scans, stale reads and transactions. The key set changes
 * periodically, so that each key's history stays small enough to check.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/base/index.ts'
import { RegisterClient } from '../../../src/testing/register-client/index.ts'
import { ListLoad } from './list-load.ts'
import type { Recorder } from './recorder.ts'
import type { BatchStep, Target } from './target.ts'

const THINK_MS_MAX = 40
const REFUSED_PAUSE_MS = 30
/** Each shard has this many keys in use at a time. */
const KEYS_PER_SHARD = 6
const LISTS_PER_SHARD = 2
const FRESH_KEYS_AFTER_MS = 15_000
const BATCH_STEPS_MAX = 5
const PAGE_ITEMS_MAX = 10

export class KeySpace {
  readonly #starts: readonly string[]
  readonly #recorder: Recorder
  readonly used = new Set<string>()
  readonly lists = new Set<string>()

  /** `starts` are the shards' start keys. */
  constructor(starts: readonly string[], recorder: Recorder) {
    this.#starts = starts
    this.#recorder = recorder
  }

  /** The current key prefix in a random shard. */
  prefix(random: SeededRandom): string {
    const round = Math.floor(this.#recorder.nowMs() / FRESH_KEYS_AFTER_MS)
    return `${random.pick(this.#starts) ?? ''}!${round}.`
  }

  /** The key of an append-only list in a random shard. */
  list(random: SeededRandom): string {
    const round = Math.floor(this.#recorder.nowMs() / FRESH_KEYS_AFTER_MS)
    const key = `${random.pick(this.#starts) ?? ''}!list${round}.${random.below(LISTS_PER_SHARD)}`
    this.lists.add(key)
    return key
  }

  key(prefix: string, random: SeededRandom): string {
    const key = `${prefix}${random.below(KEYS_PER_SHARD)}`
    this.used.add(key)
    return key
  }
}

export class LoadClient {
  readonly #name: string
  readonly #target: Target
  readonly #keys: KeySpace
  readonly #random: SeededRandom
  readonly #recorder: Recorder
  readonly #register: RegisterClient
  readonly #lists: ListLoad
  #isStopped = false
  #running: Promise<void> = Promise.resolve()

  constructor(name: string, target: Target, keys: KeySpace, random: SeededRandom, recorder: Recorder) {
    this.#name = name
    this.#target = target
    this.#keys = keys
    this.#random = random
    this.#recorder = recorder
    this.#register = new RegisterClient({
      name,
      random,
      nowMs: () => recorder.nowMs(),
      perform: (key, action) => target.perform(key, action),
    })
    this.#lists = new ListLoad(name, target, keys, random, recorder)
  }

  start(): void {
    this.#running = this.#run()
  }

  /** Resolves after the last response. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
    await this.#target.close()
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const isServed = await this.#step()
      await delay(isServed ? this.#random.below(THINK_MS_MAX) : REFUSED_PAUSE_MS)
    }
  }

  /** Runs one operation and returns whether it was served. */
  async #step(): Promise<boolean> {
    const random = this.#random
    const prefix = this.#keys.prefix(random)
    const roll = random.below(100)
    if (roll < 4 && this.#target.asksForPages) return await this.#scan(prefix)
    if (roll < 9 && this.#target.asksForPages) return await this.#staleGet(this.#keys.key(prefix, random))
    if (roll < 18) return await this.#batch(prefix)
    if (roll < 30) return await this.#lists.step()
    const operation = await this.#register.step(this.#keys.key(prefix, random))
    if (operation === undefined) return false
    const { key, action, calledMs, outcome } = operation
    this.#recorder.operation(this.#name, key, action, calledMs, outcome)
    return outcome.kind !== 'none' && outcome.kind !== 'unknown'
  }

  async #batch(prefix: string): Promise<boolean> {
    const random = this.#random
    const atomic = random.chance(400)
    const steps: BatchStep[] = []
    for (let count = random.between(1, BATCH_STEPS_MAX); count > 0; count--) {
      // An atomic batch stays within one shard.
      const key = this.#keys.key(atomic ? prefix : this.#keys.prefix(random), random)
      const roll = random.below(10)
      if (roll < 3) steps.push({ key, action: { kind: 'get' } })
      else if (roll < 5) steps.push({ key, action: { kind: 'delete', condition: { kind: 'none' } } })
      else
        steps.push({ key, action: { kind: 'put', value: this.#register.uniqueValue(), condition: { kind: 'none' } } })
    }
    const calledMs = this.#recorder.nowMs()
    const id = this.#register.uniqueValue()
    const outcomes = await this.#target.batch(steps, atomic)
    if (outcomes === undefined) return false
    for (const [position, { key, action }] of steps.entries()) {
      const outcome = outcomes[position] ?? { kind: 'unknown' }
      this.#recorder.operation(this.#name, key, action, calledMs, outcome, { id, position, atomic })
    }
    return outcomes.every(({ kind }) => kind !== 'none' && kind !== 'unknown')
  }

  async #scan(prefix: string): Promise<boolean> {
    const random = this.#random
    const end = `${prefix.slice(0, -1)}/`
    const itemsMax = random.between(1, PAGE_ITEMS_MAX)
    const reverse = random.chance(300)
    const calledMs = this.#recorder.nowMs()
    const page = await this.#target.scan(prefix, end, itemsMax, reverse)
    this.#recorder.count('scan', page === undefined ? 'no page' : 'page')
    if (page === undefined) return false
    const last = page.items.at(-1)?.key
    // Cursors are opaque, so a non-final page is checked only up to its last item.
    const next = page.isLast ? undefined : reverse ? last : `${last}\0`
    if (!page.isLast && last === undefined) return true
    this.#recorder.pages.push({
      client: this.#name,
      start: prefix,
      end,
      reverse,
      itemsMax,
      calledMs,
      returnedMs: this.#recorder.nowMs(),
      items: page.items,
      next,
      stalenessMs: page.stalenessMs,
    })
    return true
  }

  async #staleGet(key: string): Promise<boolean> {
    const calledMs = this.#recorder.nowMs()
    const response = await this.#target.staleGet(key)
    this.#recorder.count('stale get', response === undefined ? 'no answer' : 'read')
    if (response === undefined) return false
    this.#recorder.staleReads.push({
      client: this.#name,
      key,
      calledMs,
      returnedMs: this.#recorder.nowMs(),
      ...response,
    })
    return true
  }
}
