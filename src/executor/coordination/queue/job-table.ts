/** Stores, finds and removes the jobs of a queue within one round, and keeps the index of their ids. */
import type { Key } from '../../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, present, type Random, utf8Decode } from '../../../base/index.ts'
import {
  encodeJobState,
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

export class JobTable {
  readonly draft: Draft
  readonly keys: QueueLayout
  readonly wallMs: number
  /** The keys of the items that this round has added. */
  readonly appended: Key[] = []
  /** The earliest due time that this round has scheduled. */
  dueMs = Number.POSITIVE_INFINITY
  readonly #random: Random
  readonly #numbering: Numbering
  #checksLast: boolean
  #scheduled = 0

  /** With `checksLast`, the counter is compared with the items, which a faster clock may have numbered. */
  constructor(
    draft: Draft,
    keys: QueueLayout,
    wallMs: number,
    random: Random,
    numbering: Numbering,
    checksLast: boolean,
  ) {
    this.draft = draft
    this.keys = keys
    this.wallMs = wallMs
    this.#random = random
    this.#numbering = numbering
    this.#checksLast = checksLast
  }

  /** The keys in `attempts/` and `taken/` that belong to an item. Other jobs have none. */
  companionsOf(key: Key): [] | [attempts: Key, taken: Key] {
    const number = this.keys.numberOf(key)
    return number === undefined ? [] : [this.keys.attempts + number, this.keys.taken + number]
  }

  /** The job's companions must have been fetched. */
  stateOf(key: Key): JobState {
    const [attempts] = this.companionsOf(key)
    return this.keys.stateOf(key, attempts === undefined ? undefined : this.draft.get(attempts)?.value)
  }

  /** Returns the job's id, which is generated if it has none. */
  async add(value: Uint8Array, state: JobState, delayMs = 0): Promise<string> {
    if (delayMs === 0) return await this.#append(value, state)
    const id = state.id ?? this.#nonce()
    const unique = `${padded(this.wallMs)}-${padded(this.#scheduled++)}-${this.#nonce()}`
    this.dueMs = Math.min(this.dueMs, Math.ceil(this.wallMs + delayMs))
    this.#store(this.keys.scheduledKey(this.wallMs + delayMs, unique, { ...state, id }), value, id)
    return id
  }

  /** Makes a fetched item a dead letter. */
  bury(key: Key): void {
    const { value } = present(this.draft.get(key), 'the value of an item')
    const state = this.remove(key)
    this.#store(this.keys.deadKey(`${this.keys.numberOf(key)}-${this.#nonce()}`, state), value, state.id)
  }

  /** The job's companions must have been fetched. */
  remove(key: Key): JobState {
    const state = this.stateOf(key)
    for (const each of [key, ...this.companionsOf(key), this.keys.indexKey(key, state.id)])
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
      await draft.fetch(this.companionsOf(key))
      const stored = this.stateOf(key).id
      const matches = isStoredOnly ? stored === id : key === keys.base + id || keys.publicId(key, stored) === id
      if (matches && (await draft.revisionOf(key)) !== 0) return key
    }
    return undefined
  }

  /** The public form of a job. Control characters would take six bytes each in JSON, so they select base64. */
  describe(key: Key, value: Uint8Array, { id, attempts }: JobState): object {
    const text = utf8Decode(value)
    const isText = text !== undefined && !/[^\t\n\r -\uffff]/.test(text)
    this.draft.addOutput(key.length + value.length)
    return {
      id: this.keys.publicId(key, id),
      value: isText ? text : Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64'),
      encoding: isText ? 'utf8' : 'base64',
      attempts,
    }
  }

  async #append(value: Uint8Array, state: JobState): Promise<string> {
    const { draft, keys } = this
    await draft.fetch([keys.last])
    let number = safeCounter(numberIn(draft.get(keys.last)?.value), this.#numbering.highest, this.wallMs) + 1
    if (this.#checksLast) number = Math.max(number, (await this.#highestFrom(number)) + 1)
    this.#checksLast = false
    while (!draft.expect(keys.items + padded(number), 0)) number++
    this.#numbering.highest = number
    const key = keys.items + padded(number)
    const id = state.id ?? `${number}-${this.#nonce()}`
    draft.put(keys.last, String(number))
    draft.put(keys.attempts + padded(number), encodeJobState({ id, attempts: state.attempts, sinceMs: state.sinceMs }))
    this.#store(key, value, id)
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

  #store(key: Key, value: Uint8Array, id: string | undefined): void {
    const index = this.keys.indexKey(key, id)
    this.draft.put(key, value)
    if (index !== undefined) this.draft.put(index, key.slice(this.keys.base.length))
  }

  #nonce(): string {
    return this.#random.below(2 ** 32).toString(36) + this.#random.below(2 ** 32).toString(36)
  }
}

/** The end of the range below a prefix that ends with a slash. */
export function endOf(prefix: Key): Key {
  return `${prefix.slice(0, -1)}0`
}
