/** JSON and text views of clients, transactions and snapshots. */

import { bytesToLatin1, isPromise } from '../../base/index.ts'
import { TICKET_PREFIX } from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { invalidArgument, toList } from '../arguments.ts'
import { SNAPSHOT_SCOPE, snapshotScopeOf, TX_SCOPE, txScopeOf } from '../internals.ts'
import type {
  BatchOperation,
  BatchResult,
  Client,
  Snapshot,
  SnapshotView,
  Tx,
  TxView,
  View,
  WatchEvent,
} from '../types.ts'
import { andThen, type Codec, keyText } from './codecs.ts'
import { mapIterator } from './map-iterator.ts'

export function clientView<Value, Input>(client: Client, codec: Codec<Value, Input>): View<Value, Input> {
  return {
    ...readView(client, codec),
    getEntry: async (key, options) => {
      const entry = await client.getEntry(key, options)
      return entry && (await decodeEntry(codec, entry))
    },
    put: async (key, value, options) => await client.put(key, await codec.encode(value), options),
    del: (key, options) => client.del(key, options),
    touch: (key, options) => client.touch(key, options),
    increment: (...call) => client.increment(...call),
    count: (options) => client.count(options),
    deleteRange: (...call) => client.deleteRange(...call),
    keys: (options) => mapIterator(() => client.keys(options), keyText),
    watch: (options) =>
      mapIterator(
        () => client.watch(options),
        (event) => decodeEvent(codec, event),
        (event) => 'key' in event && isTicket(event),
      ),
    transact: (run, options) => client.transact((tx) => run(txView(tx, codec)), options),
    async batch(operations, options) {
      const encoded: BatchOperation[] = []
      for (const operation of toList(operations, 'operations', Number.POSITIVE_INFINITY))
        encoded.push(operation?.op === 'put' ? { ...operation, value: await codec.encode(operation.value) } : operation)
      const results = await client.batch(encoded, options)
      return await Promise.all(results.map((result, i) => decodeResult(codec, result, String(encoded[i]?.key))))
    },
  }
}

export function txView<Value, Input>(tx: Tx, codec: Codec<Value, Input>): TxView<Value, Input> {
  return {
    ...readView(tx, codec),
    ...{ [TX_SCOPE]: txScopeOf(tx) },
    put(key, value, options) {
      const text = codec.encode(value)
      if (typeof text === 'string') return tx.put(key, text, options)
      // The error below replaces the schema's verdict.
      text.catch(() => {})
      throw invalidArgument('a schema must be synchronous to validate a put in a transaction')
    },
    increment: (...call) => tx.increment(...call),
    del: (...call) => tx.del(...call),
    namespace: (prefix) => txView(tx.namespace(prefix), codec),
  }
}

export function snapshotView<Value>(snapshot: Snapshot, codec: Codec<Value, never>): SnapshotView<Value> {
  return {
    ...readView(snapshot, codec),
    ...{ [SNAPSHOT_SCOPE]: snapshotScopeOf(snapshot) },
    namespace: (prefix) => snapshotView(snapshot.namespace(prefix), codec),
  }
}

/** The entries of a transaction's scan have no revision. */
function readView<Value, Options, Entry extends { readonly key: Uint8Array; readonly value: Uint8Array }>(
  source: Pick<Snapshot, 'get' | 'getMany'> & { scan(options?: Options): AsyncIterableIterator<Entry> },
  codec: Codec<Value, never>,
): Pick<SnapshotView<Value>, 'get' | 'getMany'> & {
  scan(options?: Options): AsyncIterableIterator<Omit<Entry, 'key' | 'value'> & { key: string; value: Value }>
} {
  return {
    async get(key, options) {
      const bytes = await source.get(key, options)
      return bytes && codec.decode(bytes, String(key))
    },
    getMany: async (keys, options) => decodeAll(codec, await source.getMany(keys, options), keys),
    scan: (options) =>
      mapIterator(
        () => source.scan(options),
        (entry) => decodeEntry(codec, entry),
        isTicket,
      ),
  }
}

/** Creates promises only for an asynchronous schema. */
function decodeAll<Value>(
  codec: Codec<Value, never>,
  stored: readonly (Uint8Array | undefined)[],
  keys: readonly unknown[],
): (Value | undefined)[] | Promise<(Value | undefined)[]> {
  const values = stored.map((bytes, i) => {
    try {
      return bytes && codec.decode(bytes, String(keys[i]))
    } catch (error) {
      // Throwing would leave the validations of earlier values unhandled.
      return Promise.reject(error)
    }
  })
  return values.some(isPromise) ? Promise.all(values) : (values as (Value | undefined)[])
}

type Decoded<Entry, Value> = Omit<Entry, 'key' | 'value'> & { key: string; value: Value }

function decodeEntry<Value, Entry extends { readonly key: Uint8Array; readonly value: Uint8Array }>(
  codec: Codec<Value, never>,
  entry: Entry,
): Decoded<Entry, Value> | Promise<Decoded<Entry, Value>> {
  const key = keyText(entry.key)
  return andThen(codec.decode(entry.value, key), (value) => ({ ...entry, key, value }))
}

async function decodeEvent<Value>(codec: Codec<Value, never>, event: WatchEvent): Promise<WatchEvent<string, Value>> {
  if (event.type !== 'put' && event.type !== 'delete') return event
  const { previous, ...change } = event
  const key = keyText(change.key)
  const before = previous === undefined ? {} : { previous: await codec.decode(previous, key) }
  if (change.type === 'delete') return { ...change, key, ...before }
  return { ...change, key, value: await codec.decode(change.value, key), ...before }
}

/** An undecodable value fails only its own result, because the batch's writes have already been applied. */
async function decodeResult<Value>(
  codec: Codec<Value, never>,
  result: BatchResult,
  key: string,
): Promise<BatchResult<Value>> {
  if (!result.ok) return result
  const { value, ...rest } = result
  // An increment reports its sum in `number`, whatever the view's type.
  if (rest.number !== undefined) return rest
  try {
    return value === undefined ? rest : { ...rest, value: await codec.decode(value, key) }
  } catch (error) {
    if (error instanceof FlotillaError) return { ok: false, error }
    throw error
  }
}

/** The waiters of semaphores are stored as empty keys, which are not application data. */
function isTicket({ key, value }: { readonly key: Uint8Array; readonly value?: Uint8Array }): boolean {
  return !value?.length && key.includes(0) && bytesToLatin1(key).includes(TICKET_PREFIX)
}
