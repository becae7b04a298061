/** The methods of `Tx` that are derived from the others, including its namespaces. */

import { TX_SCOPE, type TxScope, txScopeOf } from '../internals.ts'
import type { Bytes, OwnedBytes, Tx, TxView } from '../types.ts'
import { jsonCodec, TEXT } from './codecs.ts'
import { KeyPrefix, toNamespace } from './key-prefix.ts'
import { mapIterator } from './map-iterator.ts'
import type { Schema } from './schema.ts'
import { txView } from './typed-views.ts'

export abstract class TxBase implements Tx {
  abstract getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]>
  abstract scan(...call: Parameters<Tx['scan']>): ReturnType<Tx['scan']>
  abstract put(...call: Parameters<Tx['put']>): void
  abstract increment(...call: Parameters<Tx['increment']>): void
  abstract del(key: Bytes): void

  get [TX_SCOPE](): TxScope {
    return { namespace: new Uint8Array(), tx: this }
  }

  async get(key: Bytes): Promise<OwnedBytes | undefined> {
    return (await this.getMany([key]))[0]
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

  del(...[key, ...rest]: Parameters<Tx['del']>): void {
    this.#tx.del(this.#prefix.key(key), ...rest)
  }
}
