/**
 * The keys of a queue, relative to `<name>/`. Ids are percent-encoded, and times are Unix milliseconds.
 *
 *   last                                              the highest item number
 *   items/<number>                                    the value of a waiting or active job
 *   attempts/<number>                                 `[[+]<time queued>[ <details>]/<id>/]<attempts>`
 *   taken/<number>                                    the worker's lock
 *   scheduled/<due time>/<unique>/[<id>/]<attempts>   the value of a delayed or transactional job
 *   dead/<unique>/[<id>/]<attempts>                   the value of a dead letter
 *   ids/<id>                                          the job's relative key, unless its id implies that
 *   details/<unique>                                  the details of a job in `scheduled/` or `dead/`, if it has any
 *   paused                                            the time at which the queue was paused, or 0 once it was resumed
 *   schedules/<name>                                  the definition of a schedule, as JSON
 *   upcoming/<next time>/<name>                       the value of a schedule's jobs
 *
 * The plus marks an item that has been delivered. If it has no lock, its lease has therefore expired.
 * Stored jobs may lack the parts in brackets, and an entry in `ids/` may have outlived its job. It counts only if the job
 * at that key has the id.
 */
import { bytesToLatin1, exponentialBackoffMs, LIMITS } from '../../base/index.ts'
import { decodeDetails, encodeDetails, type JobDetails } from './job-details.ts'

/** Followed by `<name>/` in the keys by which queues are listed. See `executor/coordination/queue/catalog.ts`. */
export const QUEUE_CATALOG = 'flotilla/queues/'
/** Numbers are zero-padded, so that key order is numeric order. */
const DIGITS = 16
/** A leader's own unique parts are shorter. */
const UNIQUE_CHARS_MAX = 64
const BACKOFF_MS_MAX_DEFAULT = 3_600_000
/** Keeps the product finite. */
const DOUBLINGS_MAX = 64
/** More than a queue can allocate, so that its counter never overtakes the clock. */
const NUMBERS_PER_MS = 1_000
/** A counter that is further behind the clock may have been restored. */
const COUNTER_LAG_MS_MAX = 5_000
/** The year 2096. With a clock beyond it, the counter must still be readable by `numberIn`. */
const CLOCK_MS_MAX = 4e12

export interface JobState {
  /** Undefined if the job was stored without one, as by a transaction. */
  readonly id: string | undefined
  readonly attempts: number
  /** When it became available, or 0 if that is unknown. */
  readonly sinceMs: number
  readonly details?: JobDetails | undefined
  /** Whether a worker has received this item. A job that is given back becomes another item. */
  readonly isDelivered?: boolean
}

export class QueueLayout {
  readonly base: string
  readonly last: string
  readonly items: string
  readonly taken: string
  readonly attempts: string
  readonly scheduled: string
  readonly dead: string
  readonly paused: string
  readonly schedules: string
  readonly upcoming: string

  constructor(name: string) {
    this.base = `${name}/`
    this.last = `${name}/last`
    this.items = `${name}/items/`
    this.taken = `${name}/taken/`
    this.attempts = `${name}/attempts/`
    this.scheduled = `${name}/scheduled/`
    this.dead = `${name}/dead/`
    this.paused = `${name}/paused`
    this.schedules = `${name}/schedules/`
    this.upcoming = `${name}/upcoming/`
  }

  /** `unique` must start with the padded time of the push. */
  scheduledKey(dueMs: number, unique: string, state: Omit<JobState, 'sinceMs'>): string {
    return `${this.scheduled}${padded(Math.ceil(dueMs))}/${unique}/${suffixOf(state)}`
  }

  deadKey(unique: string, state: Omit<JobState, 'sinceMs'>): string {
    return `${this.dead}${unique}/${suffixOf(state)}`
  }

  /** For a job in `scheduled/` or `dead/`. */
  detailsKey(key: string): string {
    const [kind, first, second] = key.slice(this.base.length).split('/')
    return `${this.base}details/${((kind === 'dead' ? first : second) ?? '').slice(0, UNIQUE_CHARS_MAX)}`
  }

  /** The end of the scheduled jobs that are due at `nowMs`. */
  dueEnd(nowMs: number): string {
    return this.scheduled + padded(Math.floor(nowMs) + 1)
  }

  idKey(id: string): string {
    return `${this.base}ids/${encodeURIComponent(id)}`
  }

  /** A generated id starts with its first item number. The relative key of any other job also serves as an id. */
  impliedKey(id: string): string | undefined {
    const number = /^(\d{1,16})-/.exec(id)?.[1]
    if (number !== undefined) return this.items + number.padStart(DIGITS, '0')
    return /^(dead|scheduled)\/[!-~]+$/.test(id) ? this.base + id : undefined
  }

  /** The entry in `ids/` that the job at `key` needs, if any. */
  indexKey(key: string, id: string | undefined): string | undefined {
    return id === undefined || this.impliedKey(id) === key ? undefined : this.idKey(id)
  }

  /** The padded number of an item, or undefined for any other key. */
  numberOf(key: string): string | undefined {
    const number = key.slice(this.items.length)
    return key.startsWith(this.items) && /^\d{16}$/.test(number) ? number : undefined
  }

  /** `companion` is the value of an item's key in `attempts/`, or of another job's key in `details/`. */
  stateOf(key: string, companion?: Uint8Array): JobState {
    const [kind, ...rest] = key.slice(this.base.length).split('/')
    const text = companion === undefined ? '' : bytesToLatin1(companion)
    const fields = kind === 'items' ? text.split('/') : rest
    const id = fields.length === (kind === 'scheduled' ? 4 : 3) ? idIn(fields.at(-2) ?? '') : undefined
    const attempts = toCount(fields.at(-1))
    const head = fields.length > 1 ? (fields[0] as string) : ''
    if (kind !== 'items') {
      const sinceMs = kind === 'dead' ? 0 : toCount(head) || toCount(fields[1]?.slice(0, DIGITS))
      return { id, attempts, sinceMs, details: text === '' ? undefined : decodeDetails(text) }
    }
    const space = head.indexOf(' ')
    const sinceMs = toCount(space < 0 ? head : head.slice(0, space))
    const details = space < 0 ? undefined : decodeDetails(head.slice(space + 1))
    return { id, attempts, sinceMs, details, isDelivered: head.startsWith('+') }
  }

  /** The id by which callers know the job at `key`. */
  publicId(key: string, id: string | undefined): string {
    const number = id === undefined ? this.numberOf(key) : undefined
    return id ?? (number === undefined ? key.slice(this.base.length) : `${Number(number)}-0`)
  }
}

export function encodeJobState(state: JobState): string {
  const details = state.details === undefined ? '' : ` ${encodeDetails(state.details)}`
  return `${state.isDelivered ? '+' : ''}${Math.floor(state.sinceMs)}${details}/${suffixOf(state)}`
}

/** A receipt is `<item number>.<item revision>.<lock revision>.<hash of the lock's id>`. */
export function decodeReceipt(
  receipt: string,
): { number: string; revision: number; token: number; hash: number } | undefined {
  if (!/^([1-9]\d{0,15}\.){3}\d{1,10}$/.test(receipt)) return undefined
  const fields = receipt.split('.').map(Number)
  const [number = 0, revision = 0, token = 0, hash = 0] = fields
  return fields.every(Number.isSafeInteger) ? { number: padded(number), revision, token, hash } : undefined
}

/**
 * Returns the number after which a writer continues, given the `highest` that it has allocated, or 0. The counter is a
 * hybrid logical clock: if it may have been deleted or restored, it skips to the present, past all earlier numbers.
 */
export function safeCounter(stored: number, highest: number, wallMs: number): number {
  const present = Math.min(CLOCK_MS_MAX, Math.floor(wallMs)) * NUMBERS_PER_MS
  const isCurrent = highest > 0 && stored >= highest && stored >= present - COUNTER_LAG_MS_MAX * NUMBERS_PER_MS
  return isCurrent ? stored : Math.max(stored, highest, present)
}

export function backoffMs(attempts: number, backoff = 0, maxBackoff = BACKOFF_MS_MAX_DEFAULT): number {
  return exponentialBackoffMs(Math.min(DOUBLINGS_MAX, attempts - 1), backoff, maxBackoff)
}

export function padded(number: number): string {
  return String(number).padStart(DIGITS, '0')
}

/** Reads a stored number, or the last segment of a key. Anything else counts as 0. */
export function numberIn(bytes: Uint8Array | undefined): number {
  return toCount(bytes && bytesToLatin1(bytes).split('/').at(-1))
}

/** Reads the key `paused`. A resume keeps that key, so that a restore of missing keys cannot bring the pause back. */
export function isPause(value: Uint8Array | undefined): boolean {
  return numberIn(value) > 0
}

function toCount(text: string | undefined): number {
  const number = Number(text)
  return Number.isInteger(number) && number > 0 && number < 2 ** 52 ? number : 0
}

function suffixOf({ id, attempts }: Omit<JobState, 'sinceMs'>): string {
  return id === undefined ? String(attempts) : `${encodeURIComponent(id)}/${attempts}`
}

/** Decodes the id of a job or the name of a schedule. */
export function idIn(segment: string): string | undefined {
  try {
    const id = decodeURIComponent(segment)
    return id.length <= LIMITS.jobIdCharsMax ? id : undefined
  } catch {
    // The queue did not write this.
    return undefined
  }
}
