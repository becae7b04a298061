/** Adds a namespace's prefix to keys and ranges, and removes it from results. */
import { invalidArgument, toBytes, toList } from '../arguments.ts'
import { TX_SCOPE, type TxScope, txScopeOf } from '../internals.ts'
import { checkObject } from '../options.ts'
import type { Bytes, OwnedBytes, ScanOptions, Tx } from '../types.ts'
import { mapIterator } from './map-iterator.ts'
import { TxBase } from './tx-base.ts'

type Bounds = Pick<ScanOptions, 'prefix' | 'start' | 'end'>

export class KeyPrefix {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  join(suffix: Bytes, what: string): Uint8Array {
    const own = toBytes(suffix, what)
    const joined = new Uint8Array(this.bytes.length + own.length)
    joined.set(this.bytes)
    joined.set(own, this.bytes.length)
    return joined
  }

  key(key: Bytes): Uint8Array {
    const joined = this.join(key, 'a key')
    if (key.length === 0) throw invalidArgument('a key must have at least one byte')
    return joined
  }

  keys(keys: readonly Bytes[]): Uint8Array[] {
    return toList(keys, 'keys', Number.POSITIVE_INFINITY).map((key) => this.key(key))
  }

  /** Prefixes the `key` field of each item. */
  items<Item extends { readonly key: Bytes }>(items: readonly Item[], what: string): Item[] {
    return toList(items, what, Number.POSITIVE_INFINITY).map((item) => ({ ...item, key: this.key(item?.key) }))
  }

  /** The range excludes the key that equals the prefix, which would be an empty key in the namespace. */
  range<Options extends Bounds>(options: Options): Options {
    checkObject(options, 'options')
    const { prefix = '', start = '', end } = options
    return {
      ...options,
      prefix: this.join(prefix, 'a prefix'),
      start: this.join(start?.length === 0 ? '\0' : start, 'start'),
      ...(end === undefined ? {} : { end: this.join(end, 'end') }),
    }
  }

  readonly strip = <Entry extends { readonly key: OwnedBytes }>(entry: Entry): Entry => ({
    ...entry,
    key: entry.key.slice(this.bytes.length),
  })
}

/** A transaction confined to a prefix. */
export class PrefixedTx extends TxBase {
  readonly #tx: Tx
  readonly #prefix: KeyPrefix

  constructor(tx: Tx, prefix: Uint8Array) {
    super()
    this.#tx = tx
    this.#prefix = new KeyPrefix(prefix)
  }

  override get [TX_SCOPE](): TxScope {
    const { namespace = new Uint8Array(), hooks } = txScopeOf(this.#tx) ?? {}
    return { namespace: new KeyPrefix(namespace).join(this.#prefix.bytes, 'a namespace'), tx: this, hooks }
  }

  async getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]> {
    return await this.#tx.getMany(this.#prefix.keys(keys))
  }

  scan(options: Parameters<Tx['scan']>[0] = {}): ReturnType<Tx['scan']> {
    return mapIterator(() => this.#tx.scan(this.#prefix.range(options)), this.#prefix.strip)
  }

  put(...[key, ...rest]: Parameters<Tx['put']>): void {
    this.#tx.put(this.#prefix.key(key), ...rest)
  }

  increment(...[key, ...rest]: Parameters<Tx['increment']>): void {
    this.#tx.increment(this.#prefix.key(key), ...rest)
  }

  del(key: Bytes): void {
    this.#tx.del(this.#prefix.key(key))
  }
}
