/**
 * A validating reader for the fields of an untrusted MessagePack array. An invalid field sets `failed` and yields an
 * empty value, so a decoder needs only one check at its end. Frequent messages use `ByteReader` instead.
 */

import {
  isUnreadable,
  type Key,
  type Shard,
  type StoreInfo,
  shardFromPlain,
  storeFromPlain,
  type Unreadable,
} from '../../../shard-map/index.ts'
import { EMPTY_BYTES, isBytes, isCount, type KeyRange, LIMITS } from '../../base/index.ts'
import { unpack } from '../../machine/index.ts'

/** Placeholders after a failure, in which case the whole message is discarded. */
const NO_SHARD: Shard = { id: 0, start: '', end: '', epoch: { membership: 0, range: 0 }, replicas: [] }
const NO_STORE: StoreInfo = { id: '', address: '', labels: {}, incarnation: '', version: '', state: 'registered' }

export class FieldReader {
  readonly #fields: readonly unknown[]
  #next = 0
  #failed = false
  #foreign = false

  /** Fails unless `plain` is an array. Unread trailing fields are ignored, for forward compatibility. */
  constructor(plain: unknown) {
    this.#fields = Array.isArray(plain) ? plain : []
    if (!Array.isArray(plain)) this.#failed = true
  }

  /** The reader has failed unless the bytes are one MessagePack array. */
  static unpack(bytes: Uint8Array): FieldReader {
    const unpacked = unpack(bytes)
    return new FieldReader(unpacked.ok ? unpacked.value : undefined)
  }

  get failed(): boolean {
    return this.#failed
  }

  /** Whether the failure was an enumeration value from a newer release. */
  get foreign(): boolean {
    return this.#foreign
  }

  fail(): void {
    this.#failed = true
  }

  /** Returns the next field without validation, or undefined after the last. */
  any(): unknown {
    return this.#fields[this.#next++]
  }

  /** Reads a non-negative integer within the inclusive limits. */
  count(min = 0, max = Number.MAX_SAFE_INTEGER): number {
    const value = this.any()
    if (isCount(value) && value >= min && value <= max) return value
    this.#failed = true
    return 0
  }

  /** Reads a finite, non-negative number. */
  measure(): number {
    const value = this.any()
    if (typeof value === 'number' && Number.isFinite(value) && value >= 0) return value
    this.#failed = true
    return 0
  }

  flag(): boolean {
    const value = this.any()
    if (typeof value === 'boolean') return value
    this.#failed = true
    return false
  }

  text(): string {
    const value = this.any()
    if (typeof value === 'string') return value
    this.#failed = true
    return ''
  }

  bytes(): Uint8Array {
    const value = this.any()
    if (isBytes(value)) return value
    this.#failed = true
    return EMPTY_BYTES
  }

  shard(): Shard {
    return this.model(shardFromPlain) ?? NO_SHARD
  }

  store(): StoreInfo {
    return this.model(storeFromPlain) ?? NO_STORE
  }

  /** Reads a Latin-1 string. It may be empty, which the request handler rejects. */
  key(bytesMax: number = LIMITS.keyBytesMax): Key {
    const key = this.text()
    if (key.length > bytesMax || /[\u0100-\uffff]/.test(key)) this.#failed = true
    return this.#failed ? '' : key
  }

  /** A bound may be the successor of the longest key. */
  bound(): Key {
    return this.key(LIMITS.keyBytesMax + 1)
  }

  /** Reads two fields: a start, and an end or null. */
  span(): KeyRange {
    return { start: this.bound(), end: this.optional(() => this.bound()) }
  }

  /** Reads a field that may be null or missing. */
  optional<T>(read: () => T): T | undefined {
    const value = this.#fields[this.#next]
    if (value !== null && value !== undefined) return read()
    this.#next++
    return undefined
  }

  /** Reads an enumeration value that is encoded as an index into `choices`. */
  choice<const T extends readonly [unknown, ...unknown[]]>(choices: T): T[number] {
    const index = this.count()
    if (index >= choices.length) {
      this.#foreign ||= !this.#failed
      this.#failed = true
    }
    return choices[index] ?? choices[0]
  }

  /** Reads an array of arrays. A failure in an item fails this reader. */
  list<T>(read: (item: FieldReader) => T): T[] {
    return this.flat(1, (items) => items.nested(read))
  }

  /** Reads one nested array. */
  nested<T>(read: (fields: FieldReader) => T): T {
    const fields = new FieldReader(this.any())
    const value = read(fields)
    this.#take(fields)
    return value
  }

  /** Reads a flat array in which each item takes `width` fields. */
  flat<T>(width: number, read: (fields: FieldReader) => T): T[] {
    const value = this.any()
    const items: T[] = []
    if (!Array.isArray(value) || value.length % width !== 0) {
      this.#failed = true
      return items
    }
    const fields = new FieldReader(value)
    for (let i = 0; i < value.length && !fields.failed; i += width) items.push(read(fields))
    this.#take(fields)
    return items
  }

  /** Reads a value with a `shard-map` decoder. Returns undefined on failure. */
  model<T extends object>(read: (plain: unknown) => T | Unreadable): T | undefined {
    const value = read(this.any())
    if (!isUnreadable(value)) return value
    this.#failed = true
    return undefined
  }

  #take(fields: FieldReader): void {
    if (!fields.failed) return
    this.#foreign ||= fields.foreign && !this.#failed
    this.#failed = true
  }
}
