/** Stores, finds and removes the jobs of a queue within one round, and keeps the index of their ids. */
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, present, type Random } from '../../../base/index.ts'
import {
  cutError,
  encodeDetails,
  encodeJobState,
  type JobDetails,
  type JobState,
  numberIn,
  padded,
  type QueueLayout,
  safeCounter,
} from '../../../protocol/coordination/index.ts'
import type { Draft } from '../draft.ts'

/** Kept between rounds. */
export interface Numbering {
  /** The highest item number that this leader has allocated, or 0. */
  highest: number
}

export interface TableSources {
  readonly random: Random
  /** Enters the queue in the catalog. */
  enter(): Promise<void>
}

export class JobTable {
  readonly draft: Draft
  readonly keys: QueueLayout
  readonly wallMs: number
  /** The keys of the items that this round has added. */
  readonly appended: Key[] = []
  /** The earliest due time that this round has scheduled. */
  dueMs = Number.POSITIVE_INFINITY
  readonly #sources: TableSources
  readonly #numbering: Numbering
  #checksLast: boolean
  #scheduled = 0

  /** With `checksLast`, the counter is compared with the items, which a faster clock may have numbered. */
  constructor(
    draft: Draft,
    keys: QueueLayout,
    wallMs: number,
    sources: TableSources,
    numbering: Numbering,
    checksLast: boolean,
  ) {
    this.draft = draft
    this.keys = keys
    this.wallMs = wallMs
    this.#sources = sources
    this.#numbering = numbering
    this.#checksLast = checksLast
  }

  companionsOf(key: Key): Companions {
    return companionsOf(this.keys, key)
  }

  /** Fetches the job's companions. A loop over jobs must end when the draft is full. */
  load(key: Key): Promise<void> {
    return this.draft.load(this.companionsOf(key))
  }

  /** Whether the round has room to write a loaded job under another key. */
  canMove(key: Key): boolean {
    return this.draft.fits(key, this.companionsOf(key)[0])
  }

  /** The job's companions must have been fetched. Details in a key of their own never change. */
  stateOf(key: Key): JobState {
    const [state, taken] = this.companionsOf(key)
    return this.keys.stateOf(key, (taken === undefined ? this.draft.peek(state) : this.draft.get(state))?.value)
  }

  withDetails(state: JobState, details: JobDetails): JobState {
    return { ...state, details: { ...state.details, ...details } }
  }

  withError(state: JobState, error: string | undefined): JobState {
    return error === undefined ? state : this.withDetails(state, { lastError: cutError(error), failedAt: this.wallMs })
  }

  /** Gives a new queue its counter, by which the catalog recognises it. */
  async create(): Promise<void> {
    const { draft, keys } = this
    await draft.fetch([keys.last])
    if (draft.peek(keys.last) !== undefined) return
    await this.#sources.enter()
    draft.get(keys.last)
    draft.put(keys.last, '0')
  }

  /** Returns the job's id, which is generated if it has none. */
  async add(value: Uint8Array, state: JobState, delayMs = 0): Promise<string> {
    if (delayMs === 0) return await this.#append(value, state)
    const id = state.id ?? this.#nonce()
    const unique = `${padded(this.wallMs)}-${padded(this.#scheduled++)}-${this.#nonce()}`
    this.dueMs = Math.min(this.dueMs, Math.ceil(this.wallMs + delayMs))
    this.#store(this.keys.scheduledKey(this.wallMs + delayMs, unique, { ...state, id }), value, { ...state, id })
    return id
  }

  /** Makes a due job an item. One that a transaction stored keeps the id under which it was listed. */
  async requeue(key: Key, value: Uint8Array): Promise<void> {
    const state = this.remove(key)
    const id = this.keys.publicId(key, state.id)
    await this.#append(value, { ...state, id: id.length <= LIMITS.jobIdCharsMax ? id : undefined })
  }

  /** Makes a fetched item a dead letter. */
  bury(key: Key, error: string | undefined): void {
    const { value } = present(this.draft.get(key), 'the value of an item')
    const state = this.withError(this.remove(key), error)
    this.#store(this.keys.deadKey(`${this.keys.numberOf(key)}-${this.#nonce()}`, state), value, state)
  }

  /** The job's companions must have been fetched. `isUnlocked` says that an item has no lock to delete. */
  remove(key: Key, isUnlocked = false): JobState {
    const state = this.stateOf(key)
    const companions = this.companionsOf(key)
    const stored = companions.length === 1 && state.details === undefined ? [] : companions
    if (isUnlocked) stored.pop()
    for (const each of [key, ...stored, this.keys.indexKey(key, state.id)])
      if (each !== undefined) this.draft.delete(each)
    return state
  }

  /** Returns the key of the job with this id, and fetches its companions. A job may have no stored id. */
  async locate(id: string, isStoredOnly = false): Promise<Key | undefined> {
    const { draft, keys } = this
    const index = id.length <= LIMITS.jobIdCharsMax ? [keys.idKey(id)] : []
    await draft.fetch(index)
    const indexed = index.flatMap((key) => draft.get(key) ?? []).map(({ value }) => keys.base + bytesToLatin1(value))
    for (const key of [...indexed, keys.impliedKey(id)]) {
      if (key === undefined || key.length > LIMITS.keyBytesMax) continue
      await this.load(key)
      const stored = this.stateOf(key).id
      const matches = isStoredOnly ? stored === id : key === keys.base + id || keys.publicId(key, stored) === id
      if (matches && (await draft.revisionOf(key)) !== 0) return key
    }
    return undefined
  }

  async #append(value: Uint8Array, state: JobState): Promise<string> {
    const { draft, keys } = this
    await draft.fetch([keys.last])
    if (draft.peek(keys.last) === undefined) await this.#sources.enter()
    let number = safeCounter(numberIn(draft.get(keys.last)?.value), this.#numbering.highest, this.wallMs) + 1
    if (this.#checksLast) number = Math.max(number, (await this.#highestFrom(number)) + 1)
    this.#checksLast = false
    while (!draft.expect(keys.items + padded(number), 0)) number++
    this.#numbering.highest = number
    const key = keys.items + padded(number)
    const id = state.id ?? `${number}-${this.#nonce()}`
    draft.put(keys.last, String(number))
    draft.put(keys.attempts + padded(number), encodeJobState({ ...state, id, isDelivered: false }))
    this.#store(key, value, { id })
    this.appended.push(key)
    return id
  }

  async #highestFrom(number: number): Promise<number> {
    const { draft, keys } = this
    // Larger numbers would not be read back from the counter.
    for (let end: Key | undefined = keys.items + padded(2 ** 52 - 2 ** 48); end !== undefined;) {
      const page = await draft.list(keys.items + padded(number), end, 16, true)
      const highest = page.items.find(({ key }) => keys.numberOf(key) !== undefined)
      if (highest !== undefined) return Number(keys.numberOf(highest.key))
      end = page.next
    }
    return 0
  }

  #store(key: Key, value: Uint8Array, { id, details }: Pick<JobState, 'id' | 'details'>): void {
    const index = this.keys.indexKey(key, id)
    this.draft.put(key, value)
    if (details !== undefined) this.draft.put(this.keys.detailsKey(key), encodeDetails(details))
    if (index !== undefined) this.draft.put(index, key.slice(this.keys.base.length))
  }

  #nonce(): string {
    const { random } = this.#sources
    return random.below(2 ** 32).toString(36) + random.below(2 ** 32).toString(36)
  }
}

/** An item has keys in `attempts/` and `taken/`. Any other job may have one in `details/`. */
type Companions = [details: Key] | [attempts: Key, taken: Key]

export function companionsOf(keys: QueueLayout, key: Key): Companions {
  const number = keys.numberOf(key)
  return number === undefined ? [keys.detailsKey(key)] : [keys.attempts + number, keys.taken + number]
}
