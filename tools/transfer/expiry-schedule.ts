/**
 * Keys of the source that go by themselves, and when they do in the target. Another lifetime changes neither the value of a key nor its revision, and no watch tells of it; so the source is asked again before
 * the key would go in the target.
 */
import type { Key } from '../../shard-map/index.ts'
import { CliError, EXIT } from '../cli/index.ts'

/** Some 200 MiB with short keys. */
const KEYS_MAX = 1_000_000
/** How long before its end a key is looked at: time enough for a mirror that is started again. Of short lives it is half. */
const AHEAD_MS = 30_000
/** A key that has no more than this left, and was not given more, may go. */
const END_MS = 1_500
const STEP_MS = 1_000

interface Life {
  /** When the target deletes it, by our clock. */
  readonly dueMs: number
  readonly step: number
}

export class ExpirySchedule {
  readonly #lives = new Map<Key, Life>()
  /** Keys to look at, by second. */
  readonly #steps = new Map<number, Key[]>()
  #doneStep: number
  readonly #keysMax: number

  constructor(nowMs: number, keysMax = KEYS_MAX) {
    this.#doneStep = Math.floor(nowMs / STEP_MS)
    this.#keysMax = keysMax
  }

  get size(): number {
    return this.#lives.size
  }

  /** The target has the key for so many seconds from now on. Throws CliError where there are too many to remember. */
  has(key: Key, seconds: number, nowMs: number): void {
    this.#remember(key, nowMs + seconds * 1000, nowMs)
  }

  /** It stays, or is gone. */
  forget(key: Key): void {
    this.#lives.delete(key)
  }

  /** Whether the target would delete the key too early, as the source has it for so many seconds. If not, it is looked at again later. */
  isShort(key: Key, seconds: number, nowMs: number): boolean {
    const life = this.#lives.get(key)
    if (life === undefined || nowMs + seconds * 1000 - life.dueMs > END_MS) return true
    if (life.dueMs - nowMs > END_MS) this.#remember(key, life.dueMs, nowMs)
    return false
  }

  /** Those to ask the source about now. */
  take(nowMs: number): readonly Key[] {
    const step = Math.floor(nowMs / STEP_MS)
    const taken: Key[] = []
    while (this.#doneStep < step) {
      this.#doneStep++
      const keys = this.#steps.get(this.#doneStep) ?? []
      this.#steps.delete(this.#doneStep)
      // Others were written since, and stand elsewhere.
      for (const key of keys) if (this.#lives.get(key)?.step === this.#doneStep) taken.push(key)
    }
    return taken
  }

  #remember(key: Key, dueMs: number, nowMs: number): void {
    const leftMs = dueMs - nowMs
    const lookMs = nowMs + Math.max(leftMs / 2, leftMs - AHEAD_MS)
    const wanted = Math.max(this.#doneStep + 1, Math.floor(lookMs / STEP_MS))
    const planned = this.#lives.get(key)?.step ?? 0
    // An earlier look does no harm, and a key that is written all the time stands here once.
    const isPlanned = planned > this.#doneStep && planned <= wanted
    const step = isPlanned ? planned : wanted
    if (!isPlanned) {
      const keys = this.#steps.get(step)
      if (keys === undefined) this.#steps.set(step, [key])
      else keys.push(key)
    }
    this.#lives.set(key, { dueMs, step })
    if (this.#lives.size > this.#keysMax) throw tooMany(this.#keysMax)
  }
}

function tooMany(keysMax: number): CliError {
  const message = `the source has more than ${keysMax} keys that go by themselves, which is too many for one mirror`
  return new CliError(EXIT.failed, 'INVALID_ARGUMENT', message, [
    'flotilla mirror FROM TO --prefix PREFIX    one for each of several prefixes',
  ])
}
