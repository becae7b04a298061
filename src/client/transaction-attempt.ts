/** One attempt of an optimistic transaction: its read set and its buffered writes. */

import type { Key } from '../../shard-map/index.ts'
import {
  bytesToLatin1,
  incremented,
  integerBytes,
  LIMITS,
  latin1ToBytes,
  present,
  rangeContains,
  utf8Decode,
  utf8DecodeLossy,
} from '../base/index.ts'
import { type ErrorValue, FlotillaError, incrementFailed } from '../protocol/error-api/index.ts'
import { invalid, invalidArgument, toKey, toList, toRange, toValue } from './arguments.ts'
import { type CommitHooks, leaseLost, TX_SCOPE, type TxScope } from './internals.ts'
import { toOperation } from './operations.ts'
import { rejectConditions, rejectUnknownFields, throwIfAborted, toCallOptions } from './options.ts'
import type {
  BatchOperation,
  Bytes,
  Client,
  OwnedBytes,
  RequestOptions,
  ScanOptions,
  Tx,
  TxnCondition,
  TxnRequest,
} from './types.ts'
import { TxBase, type TxIncrement } from './views/tx-base.ts'

const WRITE_OVERHEAD_BYTES = 256
const SHOWN_BYTES_MAX = 100

/** Each get returns a copy. Those of a machine command use the memory of a store. */
const COMMAND_COPY_BYTES_MAX = 2 * LIMITS.batchAnswerBytesMax

/** The first read of a key, which later reads reuse. */
interface CachedRead {
  readonly revision: number
  readonly value: Uint8Array | undefined
}

interface BufferedIncrement extends TxIncrement {
  readonly op: 'increment'
  readonly key: Uint8Array
  readonly namespaceBytes: number
  /** No value lets both this increment and the preceding ones succeed. */
  readonly mustFail?: true
}

type Write = Extract<BatchOperation, { readonly op: 'put' | 'delete' }> | BufferedIncrement

/**
 * Adds to the buffered writes of one key, an immutable list. It has several entries only where a later write cannot
 * replace an earlier one: an increment must check its bounds, and `keepTtl` depends on the preceding write.
 */
function withWrite(writes: readonly Write[], write: Write): readonly Write[] {
  if (write.op === 'increment') return withIncrement(writes, write)
  const lastNeeded = writes.findLastIndex((earlier) => (keepsTtl(write) ? !keepsTtl(earlier) : isIncrement(earlier)))
  return [...writes.slice(0, lastNeeded + 1), write]
}

/**
 * Merges consecutive increments into one with the same result, TTL and failures. The bounds of the earlier one, which
 * default to the safe range, move by the later delta, so that the shard still checks every intermediate sum. A bound
 * that is too large to be exact is outside the safe range, so it either loses the comparison or leaves no valid result.
 */
function withIncrement(writes: readonly Write[], next: BufferedIncrement): readonly Write[] {
  const last = writes.at(-1)
  if (last?.op !== 'increment') return [...writes, next]
  if (last.mustFail) return writes
  const { MIN_SAFE_INTEGER, MAX_SAFE_INTEGER } = Number
  const min = Math.max((last.min ?? MIN_SAFE_INTEGER) + next.delta, next.min ?? MIN_SAFE_INTEGER)
  const max = Math.min((last.max ?? MAX_SAFE_INTEGER) + next.delta, next.max ?? MAX_SAFE_INTEGER)
  if (min > max) return [...writes, { ...next, mustFail: true }]
  const delta = last.delta + next.delta
  // A delta must be a safe integer, but a stored value of the opposite sign can make a larger total valid.
  if (!Number.isSafeInteger(delta)) return [...writes, { ...next, min, max }]
  return [...writes.slice(0, -1), { ...next, delta, min, max, ttl: last.ttl ?? next.ttl }]
}

function toBatchOperation(write: Write): BatchOperation {
  if (write.op !== 'increment') return write
  const { op, key, delta, ttl, min, max } = write
  return { op, key, delta, ttl, min, max } as BatchOperation
}

/** Names the key as the caller did. It replaces `index`, which refers to a list that the caller has never seen. */
function incrementError({ key, namespaceBytes }: BufferedIncrement, { index, ...error }: ErrorValue): FlotillaError {
  const [namespace, own] = [key.subarray(0, namespaceBytes), key.subarray(namespaceBytes)]
  const shown = (bytes: Uint8Array): string => JSON.stringify(utf8DecodeLossy(bytes.subarray(0, SHOWN_BYTES_MAX)))
  const place = namespaceBytes === 0 ? '' : ` in the namespace ${shown(namespace)}`
  const details = { ...jsonField('key', own), ...(namespaceBytes > 0 && jsonField('namespace', namespace)) }
  return new FlotillaError({ ...error, message: `cannot increment ${shown(own)}${place}: ${error.message}`, details })
}

/** As in the HTTP API, bytes that are not UTF-8 become base64. */
function jsonField(name: string, bytes: Uint8Array): object {
  const text = utf8Decode(bytes)
  return text === undefined ? { [name]: btoa(bytesToLatin1(bytes)), [`${name}Encoding`]: 'base64' } : { [name]: text }
}

function isIncrement({ op }: Write): boolean {
  return op === 'increment'
}

/** Whether the value after the writes depends on the stored one. */
function needsStoredValue(writes: readonly Write[] = []): boolean {
  return writes.every(isIncrement)
}

/** The value after the writes. Throws PRECONDITION_FAILED if an increment on which it depends fails. */
function valueAfter(writes: readonly Write[], stored?: Uint8Array): Uint8Array | undefined {
  const lastOverwrite = writes.findLastIndex((write) => !isIncrement(write))
  let value = stored
  for (const write of writes.slice(Math.max(0, lastOverwrite))) {
    if (write.op !== 'increment') {
      value = write.op === 'put' ? toValue(write.value) : undefined
      continue
    }
    const sum = incremented(value, write)
    if (typeof sum === 'string') throw incrementError(write, incrementFailed(sum))
    value = integerBytes(sum)
  }
  return value
}

/** The bytes of keys and values. */
function bytesOf(writes: readonly Write[]): number {
  return writes.reduce((bytes, write) => bytes + write.key.length + (write.op === 'put' ? write.value.length : 0), 0)
}

function keepsTtl(write: Write): boolean {
  return write.op === 'put' && write.keepTtl === true
}

/**
 * The read-set entry of one scan: the part of the range that was consumed, and its keys. The rest may change freely.
 */
class SeenRange {
  readonly #start: Key
  readonly #end: Key | undefined
  readonly #isReverse: boolean
  readonly #found: { readonly key: Uint8Array; readonly revision: number }[] = []
  /** The last key consumed. */
  #reached: Key | undefined
  #seenCount = 0
  #isWhole = false

  constructor(start: Key, end: Key | undefined, isReverse: boolean) {
    this.#start = start
    this.#end = end
    this.#isReverse = isReverse
  }

  covers(key: Key): boolean {
    return rangeContains({ start: this.#start, end: this.#end }, key)
  }

  /** Compares keys in the direction of the scan. */
  isBefore(one: Key, other: Key): boolean {
    return this.#isReverse ? one > other : one < other
  }

  found(key: Uint8Array, revision: number): void {
    this.#found.push({ key, revision })
  }

  reach(key: Key): void {
    this.#reached = key
    this.#seenCount = this.#found.length
  }

  reachEnd(): void {
    this.#isWhole = true
  }

  get hasSeen(): boolean {
    return this.#isWhole || this.#reached !== undefined
  }

  get condition(): TxnCondition {
    let [start, end] = [this.#start, this.#end]
    if (!this.#isWhole && this.#reached !== undefined) {
      if (this.#isReverse) start = this.#reached
      else end = `${this.#reached}\0`
    }
    // A scan that is still running may have found a key that it has not yet reached.
    const seen = this.#found.slice(0, this.#seenCount)
    const holds = this.#isReverse ? seen.reverse() : seen
    return { start: latin1ToBytes(start), holds, ...(end === undefined ? {} : { end: latin1ToBytes(end) }) }
  }
}

export class Attempt extends TxBase implements CommitHooks {
  readonly afterCommit: (() => void)[] = []
  readonly deferred: Promise<void>[] = []
  readonly owner: object | undefined
  readonly requestOptions: () => RequestOptions
  readonly #client: Pick<Client, 'batch' | 'scan'>
  readonly #reads = new Map<Key, CachedRead>()
  readonly #ranges: SeenRange[] = []
  readonly #writes = new Map<Key, readonly Write[]>()
  /** The writes that were replaced since the savepoint, if one is set. */
  #undo: Map<Key, readonly Write[]> | undefined
  #writeCount = 0
  #bytesWritten = 0
  #foundLeft: number = LIMITS.transactionFoundMax
  #bytesLeft: number = LIMITS.batchAnswerBytesMax
  #copyBytesLeft = Number.POSITIVE_INFINITY
  #isOver = false
  #hasFailed = false

  constructor(client: Pick<Client, 'batch' | 'scan'>, options: () => RequestOptions, owner?: object) {
    super()
    this.#client = client
    this.requestOptions = options
    this.owner = owner
  }

  override get [TX_SCOPE](): TxScope {
    return { namespace: new Uint8Array(), tx: this, hooks: this }
  }

  async requireLease(...checks: Parameters<CommitHooks['requireLease']>): Promise<void> {
    await this.#trackFailure(() => this.#read(checks.map(({ key }) => toKey(key))))
    if (checks.some(({ key, revision }) => this.#reads.get(toKey(key))?.revision !== revision)) throw leaseLost()
  }

  writtenKeys(prefix: Key): Key[] {
    return [...this.#writes].flatMap(([key, writes]) =>
      key.startsWith(prefix) && writes.at(-1)?.op !== 'delete' ? key : [],
    )
  }

  defer(work: Promise<void>): void {
    // It is not awaited if the transaction's function throws.
    work.catch(() => {})
    this.#check()
    this.deferred.push(work)
  }

  /** Whether one of its own reads failed. The function's error is then not caused by an inconsistent view. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** The approximate memory of the buffered writes. */
  get bufferedBytes(): number {
    return this.#bytesWritten + WRITE_OVERHEAD_BYTES * this.#writeCount
  }

  async getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]> {
    const wanted = await this.#trackFailure(async () => {
      const names = toList(keys, 'keys', LIMITS.batchOpsMax).map(toKey)
      await this.#read(
        [...new Set(names)].filter((name) => needsStoredValue(this.#writes.get(name)) && !this.#reads.has(name)),
      )
      return names
    })
    return wanted.map((name) => this.#now(name))
  }

  async *scan(options: Parameters<Tx['scan']>[0] = {}): ReturnType<Tx['scan']> {
    this.#check()
    rejectUnknownFields(options, 'a scan in a transaction', ['prefix', 'start', 'end', 'reverse', 'limit'])
    const wanted: ScanOptions = options
    toCallOptions('scan', wanted)
    const { limit = Number.POSITIVE_INFINITY } = options
    const { start, end } = toRange(options)
    if (limit === 0 || (end !== undefined && start >= end)) return
    if (this.#ranges.length >= LIMITS.transactionRangesMax)
      throw tooLarge(`a transaction must scan at most ${LIMITS.transactionRangesMax} ranges`)
    const range = new SeenRange(start, end, options.reverse === true)
    this.#ranges.push(range)
    let left = limit
    try {
      const { signal } = this.requestOptions()
      for await (const [name, value] of this.#merged(range, options)) {
        this.#check()
        range.reach(name)
        if (value === undefined) continue
        yield { key: new Uint8Array(latin1ToBytes(name)), value: new Uint8Array(value) }
        throwIfAborted(signal)
        if (--left === 0) return
      }
    } catch (error) {
      this.#hasFailed = true
      throw error
    }
    range.reachEnd()
  }

  put(key: Bytes, value: Bytes, options: Parameters<Tx['put']>[2] = {}): void {
    rejectUnknownFields(options, 'a put in a transaction', ['ttl', 'keepTtl'])
    const { ttl, keepTtl } = options
    // Copy the value, because the caller may reuse its buffer before the commit.
    const name = toKey(key)
    const put = { op: 'put', key: latin1ToBytes(name), value: new Uint8Array(toValue(value)) } as const
    this.#write(name, { ...put, ttl, keepTtl } as Write)
  }

  bufferIncrement(key: Bytes, increment: TxIncrement, namespaceBytes: number): void {
    const name = toKey(key)
    this.#write(name, { op: 'increment', key: latin1ToBytes(name), ...increment, namespaceBytes })
  }

  del(key: Bytes, extra?: never): void {
    rejectConditions('a delete in a transaction', extra)
    const name = toKey(key)
    this.#write(name, { op: 'delete', key: latin1ToBytes(name) })
  }

  /** Rejects further use, for example by promises that the function did not await. */
  end(): void {
    this.#isOver = true
  }

  /** Starts a machine command, and sets the point to which `rollback` returns. */
  savepoint(): void {
    this.#undo = new Map()
    this.#copyBytesLeft = COMMAND_COPY_BYTES_MAX
  }

  /** Discards the writes since the savepoint. The read set is kept. */
  rollback(): void {
    for (const [name, write] of present(this.#undo, 'a savepoint')) this.#replace(name, write)
    this.#undo = undefined
  }

  /** Makes a key part of the transaction, by reading it unless it has been read or written. */
  async include(key: Bytes): Promise<undefined> {
    const name = toKey(key)
    if (!this.#writes.has(name) && !this.#reads.has(name)) await this.#read([name])
  }

  /** A single read is always consistent. */
  get needsValidation(): boolean {
    return this.#reads.size > 1 || this.#ranges.length > 0
  }

  get needsCommit(): boolean {
    return this.#writes.size > 0 || this.needsValidation
  }

  /** Returns the read set as conditions, and the buffered writes. */
  toRequest(): TxnRequest {
    const conditions: TxnCondition[] = []
    for (const [name, { revision }] of this.#reads) conditions.push({ key: latin1ToBytes(name), revision })
    for (const range of this.#ranges) if (range.hasSeen) conditions.push(range.condition)
    return { if: conditions, then: this.#inCommitOrder().map(toBatchOperation) }
  }

  /** Adds the key to the error with which an increment of `toRequest` failed. */
  withFailedKey(error: FlotillaError): FlotillaError {
    const write = this.#inCommitOrder()[error.index ?? -1]
    return write?.op === 'increment' ? incrementError(write, { ...error, message: error.message }) : error
  }

  /** The shard of the first key takes no locks, so counters, which are often hot, go first. */
  #inCommitOrder(): Write[] {
    return [...this.#writes.values()].sort((a, b) => Number(b.some(isIncrement)) - Number(a.some(isIncrement))).flat()
  }

  #check(): void {
    if (this.#isOver) throw invalidArgument('the transaction has ended; its function must await all of its operations')
  }

  async #trackFailure<T>(call: () => Promise<T>): Promise<T> {
    this.#check()
    try {
      return await call()
    } catch (error) {
      this.#hasFailed = true
      throw error
    }
  }

  async #read(names: readonly Key[]): Promise<void> {
    if (names.length === 0) return
    if (this.#reads.size + names.length > LIMITS.transactionChecksMax)
      throw tooLarge(`a transaction must read at most ${LIMITS.transactionChecksMax} keys`)
    const gets = names.map((name) => ({ op: 'get', key: latin1ToBytes(name) }) as const)
    const results = await this.#client.batch(gets, this.requestOptions())
    for (const [i, name] of names.entries()) {
      const result = present(results[i], 'a result')
      if (!result.ok) throw result.error
      // Of two concurrent reads of a key, the first to complete wins.
      if (this.#reads.has(name)) continue
      this.#hold(result.value)
      this.#reads.set(name, { revision: result.revision ?? 0, value: result.value })
    }
  }

  /** Returns a copy of the key's buffered write or cached read. */
  #now(name: Key): OwnedBytes | undefined {
    const value = valueAfter(this.#writes.get(name) ?? [], this.#reads.get(name)?.value)
    this.#copyBytesLeft -= value?.length ?? 0
    if (this.#copyBytesLeft < 0)
      throw tooLarge(
        `the gets of a command must return at most ${COMMAND_COPY_BYTES_MAX} bytes, counting repeated keys`,
      )
    return value && new Uint8Array(value)
  }

  /**
   * Merges stored entries with buffered writes; deleted keys have no value. Only entries that the consumer reaches are
   * added to the read set.
   */
  async *#merged(
    range: SeenRange,
    { prefix, start, end, reverse = false, limit = Number.POSITIVE_INFINITY }: ScanOptions,
  ): AsyncIterable<readonly [Key, Uint8Array | undefined]> {
    const own = [...this.#writes]
      .filter(([name]) => range.covers(name))
      .sort(([a], [b]) => (range.isBefore(a, b) ? -1 : 1))
    const hidden = own.filter(([, writes]) => writes.at(-1)?.op === 'delete').length
    const bounds = {
      ...(prefix === undefined ? {} : { prefix }),
      ...(start === undefined ? {} : { start }),
      ...(end === undefined ? {} : { end }),
    }
    const most = Math.min(limit + hidden, this.#foundLeft + 1)
    let next = 0
    for await (const { key, value, revision } of this.#client.scan({
      ...this.requestOptions(),
      ...bounds,
      reverse,
      limit: most,
    })) {
      const name = bytesToLatin1(key)
      for (let mine = own[next]; mine !== undefined && range.isBefore(mine[0], name); mine = own[++next])
        yield [mine[0], valueAfter(mine[1])]
      if (--this.#foundLeft < 0)
        throw tooLarge(`the scans of a transaction must return at most ${LIMITS.transactionFoundMax} keys`)
      range.found(key, revision)
      const mine = own[next]
      if (mine?.[0] === name) {
        next++
        yield [name, valueAfter(mine[1], value)]
      } else yield [name, value]
    }
    for (const [name, writes] of own.slice(next)) yield [name, valueAfter(writes)]
  }

  #write(name: Key, write: Write): void {
    this.#check()
    // Validate now, so that the error is thrown at the call that caused it.
    toOperation(toBatchOperation(write))
    const before = this.#writes.get(name) ?? []
    if (this.#undo?.has(name) === false) this.#undo.set(name, before)
    this.#replace(name, withWrite(before, write))
    if (this.#writeCount > LIMITS.batchOpsMax)
      throw tooLarge(`a transaction must have at most ${LIMITS.batchOpsMax} writes`)
    if (this.#bytesWritten > LIMITS.batchBytesMax)
      throw tooLarge(`a transaction must write at most ${LIMITS.batchBytesMax} bytes of keys and values`)
  }

  #replace(name: Key, writes: readonly Write[]): void {
    const before = this.#writes.get(name) ?? []
    this.#bytesWritten += bytesOf(writes) - bytesOf(before)
    this.#writeCount += writes.length - before.length
    if (writes.length === 0) this.#writes.delete(name)
    else this.#writes.set(name, writes)
  }

  /** Accounts for a value that is cached for repeatable reads. */
  #hold(value: Uint8Array | undefined): void {
    this.#bytesLeft -= value?.length ?? 0
    if (this.#bytesLeft < 0)
      throw tooLarge(`the point reads of a transaction must total at most ${LIMITS.batchAnswerBytesMax} bytes`)
  }
}

function tooLarge(message: string): Error {
  return invalid('BATCH_TOO_LARGE', message, 'divide the work into several transactions')
}
