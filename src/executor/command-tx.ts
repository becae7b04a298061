/**
 * One command's access to its group's transaction. It enforces the caller's token prefixes, rejects all use after the
 * command has ended, and records failures that the application must not be able to hide by catching them.
 */
import type { Key } from '../../shard-map/index.ts'
import { latin1ToBytes } from '../base/index.ts'
import {
  type Bytes,
  invalid,
  invalidArgument,
  type OwnedBytes,
  type Tx,
  TxBase,
  type TxIncrement,
  toKey,
  toRange,
} from '../client/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { outOfMemory } from './group-memory.ts'

/** Errors in the application's own arguments or data, which it may handle. */
const CATCHABLE: ReadonlySet<string> = new Set([
  'INVALID_ARGUMENT',
  'PRECONDITION_FAILED',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
])

export interface CommandLimits {
  isOverdue(): boolean
  exceedsMemory(): boolean
}

export class CommandTx extends TxBase {
  readonly #group: TxBase
  readonly #prefixes: readonly Key[]
  readonly #limits: CommandLimits
  readonly incremented = new Set<Key>()
  #isOver = false
  /** The first denied access, exceeded limit or failed read. It decides the command's outcome. */
  failure: FlotillaError | undefined

  constructor(group: TxBase, prefixes: readonly Key[], limits: CommandLimits) {
    super()
    this.#group = group
    this.#prefixes = prefixes
    this.#limits = limits
  }

  end(): void {
    this.#isOver = true
  }

  async getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]> {
    try {
      this.#checkOpen()
      if (Array.isArray(keys)) for (const key of keys) this.#authorise(key)
      const values = await this.#group.getMany(keys)
      this.#checkOpen()
      return values
    } catch (error) {
      throw this.#record(error)
    }
  }

  async *scan(options: Parameters<Tx['scan']>[0] = {}): ReturnType<Tx['scan']> {
    try {
      this.#checkOpen()
      this.#authoriseRange(options)
      for await (const entry of this.#group.scan(options)) {
        this.#checkOpen()
        yield entry
        this.#checkOpen()
      }
    } catch (error) {
      throw this.#record(error)
    }
  }

  put(...[key, ...rest]: Parameters<Tx['put']>): void {
    this.#write(key, () => this.#group.put(key, ...rest))
  }

  bufferIncrement(key: Bytes, increment: TxIncrement, namespaceBytes: number): void {
    this.#write(key, () => this.#group.bufferIncrement(key, increment, namespaceBytes))
    this.incremented.add(toKey(key))
  }

  del(...[key, ...rest]: Parameters<Tx['del']>): void {
    this.#write(key, () => this.#group.del(key, ...rest))
  }

  #write(key: Bytes, write: () => void): void {
    try {
      this.#checkOpen()
      this.#authorise(key)
      write()
      if (this.#limits.exceedsMemory()) throw outOfMemory()
    } catch (error) {
      throw this.#record(error)
    }
  }

  /** Also checks the deadline, because a loop over cached reads never yields to timers. */
  #checkOpen(): void {
    if (this.failure !== undefined) throw this.failure
    if (this.#isOver || this.#limits.isOverdue())
      throw invalidArgument('the command has ended or timed out, so its transaction must not be used')
  }

  #authorise(key: Bytes): void {
    if (this.#prefixes.length === 0) return
    const name = toKey(key)
    if (!this.#prefixes.some((prefix) => name.startsWith(prefix))) throw denied()
  }

  #authoriseRange(options: Parameters<typeof toRange>[0]): void {
    if (this.#prefixes.length === 0) return
    const { start, end } = toRange(options)
    const isCovered = (prefix: Key): boolean => {
      const allowed = toRange({ prefix: latin1ToBytes(prefix) })
      return start >= allowed.start && (allowed.end === undefined || (end !== undefined && end <= allowed.end))
    }
    if (!this.#prefixes.some(isCovered)) throw denied()
  }

  #record(error: unknown): unknown {
    if (error instanceof FlotillaError && !CATCHABLE.has(error.code)) this.failure ??= error
    return error
  }
}

/** Omits the key, which the machine may have derived from data. */
function denied(): FlotillaError {
  return invalid('PERMISSION_DENIED', 'the command accessed a key outside the prefixes of the token')
}
