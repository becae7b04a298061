/** The methods of `Tx` that are derived from the others, including its namespaces. */

import type { Increment } from '../../base/index.ts'
import { TX_SCOPE, type TxScope, txScopeOf } from '../internals.ts'
import { toDelta } from '../operations.ts'
import { rejectUnknownFields } from '../options.ts'
import type { Bytes, OwnedBytes, Tx, TxView } from '../types.ts'
import { jsonCodec, TEXT } from './codecs.ts'
import { KeyPrefix, toNamespace } from './key-prefix.ts'
import { mapIterator } from './map-iterator.ts'
import type { Schema } from './schema.ts'
import { txView } from './typed-views.ts'

export interface TxIncrement extends Increment {
  readonly ttl: number | undefined
}

export abstract class TxBase implements Tx {
  abstract getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]>
  abstract scan(...call: Parameters<Tx['scan']>): ReturnType<Tx['scan']>
  abstract put(...call: Parameters<Tx['put']>): void
  /** The first `namespaceBytes` of the key come from namespaces. An error names them apart from the caller's key. */
  abstract bufferIncrement(key: Bytes, increment: TxIncrement, namespaceBytes: number): void
  abstract del(key: Bytes): void

  get [TX_SCOPE](): TxScope {
    return { namespace: new Uint8Array(), tx: this }
  }

  async get(key: Bytes): Promise<OwnedBytes | undefined> {
    return (await this.getMany([key]))[0]
  }

  increment(...[key, ...rest]: Parameters<Tx['increment']>): void {
    const [, options = {}] = rest
    rejectUnknownFields(options, 'an increment in a transaction', ['ttl', 'min', 'max'])
    const { ttl, min, max } = options
    this.bufferIncrement(key, { delta: toDelta(rest), ttl, min, max }, 0)
  }

  json<Value, Input = Value>(schema?: Schema<Value, Input>): TxView<Value, Input> {
    return txView(this, jsonCodec(schema))
  }

  text(): TxView<string> {
    return txView(this, TEXT)
  }

  namespace(prefix: Bytes): Tx {
    return new PrefixedTx(this, toNamespace(prefix))
  }
}

/** A transaction confined to a prefix. */
class PrefixedTx extends TxBase {
  readonly #tx: TxBase
  readonly #prefix: KeyPrefix

  constructor(tx: TxBase, prefix: Uint8Array) {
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

  bufferIncrement(key: Bytes, increment: TxIncrement, namespaceBytes: number): void {
    this.#tx.bufferIncrement(this.#prefix.key(key), increment, this.#prefix.bytes.length + namespaceBytes)
  }

  del(...[key, ...rest]: Parameters<Tx['del']>): void {
    this.#tx.del(this.#prefix.key(key), ...rest)
  }
}
