/** The methods of `Tx` that are derived from the others. */

import { TX_SCOPE, type TxScope } from '../internals.ts'
import type { Bytes, OwnedBytes, Tx, TxView } from '../types.ts'
import { jsonCodec, TEXT } from './codecs.ts'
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
}
