/** The keys of a queue, which docs/guides/queues.md lists. Release 0.2.0 shares `last`, `items/` and `taken/`. */
import { randomName } from '../../client/index.ts'
import { world } from '../coordination.ts'

/** Numbers are zero-padded, so that key order is numeric order. */
const DIGITS = 16
const decoder = new TextDecoder()

export class Layout {
  readonly base: string
  readonly last: string
  readonly cursor: string
  readonly items: string
  readonly taken: string
  readonly attempts: string
  readonly scheduled: string
  readonly scheduler: string
  readonly dead: string
  #sequence = 0

  constructor(prefix: string) {
    this.base = `${prefix}/`
    this.last = `${prefix}/last`
    this.cursor = `${prefix}/cursor`
    this.items = `${prefix}/items/`
    this.taken = `${prefix}/taken/`
    this.attempts = `${prefix}/attempts/`
    this.scheduled = `${prefix}/scheduled/`
    this.scheduler = `${prefix}/scheduler`
    this.dead = `${prefix}/dead/`
  }

  /** A new, unique key. Without a delay its due time is 0, so that no clock can postpone it. */
  scheduledKey(delayMs: number, attempts: number): string {
    const nowMs = world.clock.wallMs()
    const dueMs = delayMs === 0 ? 0 : Math.ceil(nowMs + delayMs)
    return `${this.scheduled}${padded(dueMs)}/${padded(nowMs)}-${padded(this.#sequence++)}-${randomName()}/${attempts}`
  }

  /** The range of scheduled items that are due now. */
  dueRange(): { readonly start: string; readonly end: string } {
    return { start: this.scheduled, end: this.scheduled + padded(world.clock.wallMs() + 1) }
  }
}

export function padded(number: number): string {
  return String(number).padStart(DIGITS, '0')
}

/** An item's id, or the attempts of a scheduled or dead item. */
export function lastSegment(key: Uint8Array): string {
  const text = decoder.decode(key)
  return text.slice(text.lastIndexOf('/') + 1)
}

/** Reads a stored number, or the last segment of a key. Anything else counts as 0. */
export function numberIn(bytes: Uint8Array | undefined): number {
  const number = bytes === undefined ? 0 : Number(lastSegment(bytes))
  return Number.isSafeInteger(number) ? number : 0
}
