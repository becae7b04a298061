/**
 * The optimistic transaction of one round. Unlike a machine's transaction, it separates fetching from validation: a round
 * may search many keys, and only those that decide a result enter the read set.
 */
import type { Key } from '../../../shard-map/index.ts'
import { assert, latin1ToBytes } from '../../base/index.ts'
import { errorValue, FlotillaError, type Found } from '../../protocol/index.ts'
import type { CallOptions, CommitRequest, Router, ScanResponse } from '../../router/index.ts'

type Write = CommitRequest['operations'][number]

/** These leave room for one more value within the limits of a transaction. A job with its details needs `fits`. */
const KEYS_MAX = 950
const BYTES_MAX = 2.5 * 1024 * 1024
const LOADED_BYTES_MAX = 16 * 1024 * 1024
const ALWAYS = { kind: 'none' } as const
/** The revision of a buffered put, which equals no stored revision. */
const UNCOMMITTED = -1

export class Draft {
  readonly #router: Router
  readonly #options: CallOptions & { readonly consistency: 'linearizable' }
  readonly #fetched = new Map<Key, Found | undefined>()
  readonly #checks = new Map<Key, number>()
  readonly #writes = new Map<Key, Write>()
  #bytes = 0
  #loadedBytes = 0

  constructor(router: Router, options: CallOptions) {
    this.#router = router
    this.#options = { ...options, consistency: 'linearizable' }
  }

  /** The used fraction of the round's capacity. */
  get fill(): number {
    const keys = Math.max(this.#checks.size, this.#writes.size)
    return Math.max(keys / KEYS_MAX, this.#bytes / BYTES_MAX, this.#loadedBytes / LOADED_BYTES_MAX)
  }

  /** Whether the round can write these two fetched values again. Any fit in a round that is less than half full. */
  fits(key: Key, other: Key): boolean {
    return this.#bytes < BYTES_MAX / 2 || this.#bytes + this.sizeOf(key) + this.sizeOf(other) < BYTES_MAX
  }

  /** The bytes of a value, or 0 if it has not been fetched. */
  sizeOf(key: Key): number {
    return this.has(key) ? (this.peek(key)?.value.length ?? 0) : 0
  }

  /** Whether the key has been fetched or written. */
  has(key: Key): boolean {
    return this.#fetched.has(key) || this.#writes.has(key)
  }

  get request(): CommitRequest {
    const checks = Array.from(this.#checks, ([key, revision]) => ({ key, revision }))
    return { checks, ranges: [], operations: [...this.#writes.values()] }
  }

  /** Counts bytes that the round returns to its callers. */
  addOutput(bytes: number): void {
    this.#bytes += bytes
  }

  /** Fetches `ahead` in the same request, unless the values are too large for one response. `load` them before use. */
  async fetch(keys: readonly Key[], ahead: readonly Key[] = []): Promise<void> {
    try {
      if (ahead.length > 0) return await this.#fetch([...keys, ...ahead], { ...this.#options, onlyIfSmall: true })
    } catch (error) {
      if (!(error instanceof FlotillaError && error.code === 'BATCH_TOO_LARGE')) throw error
    }
    await this.#fetch(keys, this.#options)
  }

  /** Fetches the companions of one job, and counts them towards the round's capacity. */
  async load(keys: readonly Key[]): Promise<void> {
    if (!keys.every((key) => this.has(key))) await this.fetch(keys)
    for (const key of keys) this.#loadedBytes += this.sizeOf(key)
  }

  /** Fetches a page of stored entries, without the buffered writes. */
  async scan(start: Key, end: Key, itemsMax: number): Promise<ScanResponse> {
    const page = await this.#page(start, end, itemsMax, false, false)
    for (const item of page.items) if (!this.#fetched.has(item.key)) this.#fetched.set(item.key, item)
    return page
  }

  /** Fetches ahead with a scan, for ascending keys with few others between them. Returns those that the scan lacked. */
  async fetchAdjacent(keys: readonly Key[]): Promise<ReadonlySet<Key>> {
    const [first] = keys
    if (first === undefined) return new Set()
    const { items, next } = await this.scan(first, `${keys.at(-1)}\0`, keys.length)
    const absent = new Set(next === undefined ? keys : keys.filter((key) => key < next))
    for (const { key } of items) absent.delete(key)
    for (const key of absent) if (!this.#fetched.has(key)) this.#fetched.set(key, undefined)
    await this.fetch([], keys)
    return absent
  }

  /** Lists a page of stored keys, without the buffered writes. */
  list(start: Key, end: Key, itemsMax: number, reverse = false): Promise<ScanResponse> {
    return this.#page(start, end, itemsMax, true, reverse)
  }

  /** Returns a fetched or written key without validating it. */
  peek(key: Key): Found | undefined {
    const write = this.#writes.get(key)
    if (write?.kind === 'put') return { value: write.value, revision: UNCOMMITTED }
    if (write?.kind === 'delete') return undefined
    assert(this.#fetched.has(key), 'a round read a key that it did not fetch')
    return this.#fetched.get(key)
  }

  /** Returns a fetched or written key, and validates it at commit. */
  get(key: Key): Found | undefined {
    const found = this.peek(key)
    if (!this.#writes.has(key) && !this.expect(key, found?.revision ?? 0))
      throw new FlotillaError(errorValue('TRANSACTION_CONFLICT', 'a key changed between two reads'))
    return found
  }

  /** Makes the commit require a revision, without a read. Returns false if the round already relies on another. */
  expect(key: Key, revision: number): boolean {
    const known = this.#knownRevision(key)
    if (known !== undefined) return known === revision
    this.#checks.set(key, revision)
    this.#bytes += key.length
    return true
  }

  /** Reads and validates a revision without fetching the value. */
  async revisionOf(key: Key): Promise<number> {
    const revision = this.#knownRevision(key) ?? (await this.list(key, `${key}\0`, 1)).items[0]?.revision ?? 0
    this.expect(key, revision)
    return revision
  }

  /** Text must be ASCII. */
  put(key: Key, content: Uint8Array | string, ttlSeconds?: number): void {
    const value = typeof content === 'string' ? latin1ToBytes(content) : content
    this.#write({ kind: 'put', key, value, condition: ALWAYS, ttlSeconds })
    this.#bytes += value.length
  }

  /** The key must have been read, and not written. */
  touch(key: Key, ttlSeconds: number): void {
    this.#write({ kind: 'touch', key, condition: ALWAYS, ttlSeconds })
  }

  delete(key: Key): void {
    this.#write({ kind: 'delete', key, condition: ALWAYS })
  }

  async #fetch(keys: readonly Key[], options: Parameters<Router['getMany']>[1]): Promise<void> {
    const missing = [...new Set(keys)].filter((key) => !this.has(key))
    if (missing.length === 0) return
    const found = await this.#router.getMany(missing, options)
    for (const [i, key] of missing.entries()) this.#fetched.set(key, found[i])
  }

  #write(write: Write): void {
    this.#writes.set(write.key, write)
    this.#bytes += write.key.length
  }

  #knownRevision(key: Key): number | undefined {
    return this.#writes.has(key) ? (this.peek(key)?.revision ?? 0) : this.#checks.get(key)
  }

  #page(start: Key, end: Key, itemsMax: number, keysOnly: boolean, reverse: boolean): Promise<ScanResponse> {
    return this.#router.scan({ start, end, itemsMax, keysOnly, reverse, consistency: 'linearizable' }, this.#options)
  }
}
