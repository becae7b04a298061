/** A client confined to a key prefix. It shares its parent's connections, and the parent keeps no reference to it. */
import { onAbort } from '../../base/index.ts'
import { invalid, requireBound, toList, toRange } from '../arguments.ts'
import { CLIENT_SCOPE, type ClientScope, clientScopeOf } from '../locking/client-scope.ts'
import { checkObject, toCallOptions } from '../options.ts'
import { checkTxnFields } from '../txn.ts'
import type {
  AnyMachine,
  Bytes,
  Client,
  RepeatableOptions,
  TxnCondition,
  TxnRequest,
  WatchEvent,
  WatchOptions,
} from '../types.ts'
import { jsonCodec, TEXT } from './codecs.ts'
import { KeyPrefix, toNamespace } from './key-prefix.ts'
import { mapIterator } from './map-iterator.ts'
import { prefixSnapshot } from './snapshot-views.ts'
import { clientView } from './typed-views.ts'

/** `Client.execute` within a namespace. */
export type Execute = (
  namespace: Uint8Array,
  machine: AnyMachine | string,
  key: string,
  command: unknown,
  options: RepeatableOptions | undefined,
) => Promise<unknown>

export function createNamespace(parent: Client, execute: Execute, name: Bytes): Client {
  const prefix = new KeyPrefix(toNamespace(name))
  const scope = new Scope(parent)
  const executeIn: Execute = async (inner, ...call) => {
    scope.checkOpen()
    return await execute(prefix.join(inner, 'a namespace'), ...call)
  }
  const client: Client & { [CLIENT_SCOPE](): ClientScope | undefined } = {
    [CLIENT_SCOPE]() {
      const outer = clientScopeOf(scope.parent)
      return (
        outer && {
          ...outer,
          namespace: new KeyPrefix(outer.namespace).join(prefix.bytes, 'a namespace'),
          lookUp: async (...call) => {
            scope.checkOpen()
            return await outer.lookUp(...call)
          },
          track: (options, acquire) => scope.track(options, (linked) => outer.track(linked, acquire)),
        }
      )
    },
    admin: parent.admin,
    get: async (key, ...rest) => await scope.parent.get(prefix.key(key), ...rest),
    getEntry: async (key, ...rest) => {
      const entry = await scope.parent.getEntry(prefix.key(key), ...rest)
      return entry && prefix.strip(entry)
    },
    getMany: async (keys, ...rest) => await scope.parent.getMany(prefix.keys(keys), ...rest),
    put: async (key, ...rest) => await scope.parent.put(prefix.key(key), ...rest),
    increment: async (key, ...rest) => await scope.parent.increment(prefix.key(key), ...rest),
    touch: async (key, ...rest) => await scope.parent.touch(prefix.key(key), ...rest),
    del: async (key, ...rest) => await scope.parent.del(prefix.key(key), ...rest),
    batch: async (operations, ...rest) => await scope.parent.batch(prefix.items(operations, 'operations'), ...rest),
    txn: async (request, ...rest) => await scope.parent.txn(prefixTxn(prefix, request), ...rest),
    transact: async (run, ...rest) => await scope.parent.transact((tx) => run(tx.namespace(prefix.bytes)), ...rest),
    execute: (machine, key, command, options) => executeIn(new Uint8Array(), machine, key, command, options) as never,
    scan: (options = {}) => mapIterator(() => scope.parent.scan(prefix.range(options)), prefix.strip),
    keys: (options = {}) =>
      mapIterator(
        () => scope.parent.keys(prefix.range(options)),
        (key) => key.slice(prefix.bytes.length),
      ),
    count: async (options = {}) => await scope.parent.count(prefix.range(options)),
    deleteRange: async (options, ...rest) =>
      await scope.parent.deleteRange(prefix.range(requireBound(options)), ...rest),
    snapshot: async (options = {}) => {
      const absolute = prefix.range(options)
      const range = toRange(options)
      const snapshot = await scope.parent.snapshot(absolute)
      return prefixSnapshot(snapshot, prefix, range, () => snapshot.close())
    },
    lock: async (key, options) =>
      (await scope.track(options, async (linked) => ({ lock: await parent.lock(prefix.key(key), linked) }))).lock,
    watch: (options = {}) =>
      mapIterator(
        () =>
          scope.watch(
            options?.key === undefined ? prefix.range(options) : { ...options, key: prefix.key(options.key) },
          ),
        (event) => ('key' in event ? prefix.strip(event) : event),
      ),
    json: (schema) => clientView(client, jsonCodec(schema)),
    text: () => clientView(client, TEXT),
    namespace: (inner) => createNamespace(client, executeIn, inner),
    close: () => scope.close(),
    [Symbol.asyncDispose]: () => scope.close(),
  }
  return client
}

/** Tracks the watches and locks of a namespace, so that closing it ends only those. */
class Scope {
  readonly #parent: Client
  readonly #cleanups = new Set<() => unknown>()
  #isClosed = false

  constructor(parent: Client) {
    this.#parent = parent
  }

  get parent(): Client {
    this.checkOpen()
    return this.#parent
  }

  checkOpen(): void {
    if (this.#isClosed) throw invalid('CLOSED', 'the namespace is closed')
  }

  watch(options: WatchOptions): AsyncIterator<WatchEvent> {
    const { signal, end } = this.#link(toCallOptions('watch', options).signal)
    const source = this.#parent.watch({ ...options, signal })
    return {
      next: () => source.next().finally(() => this.checkOpen()),
      return: async () => {
        await source.return?.().finally(end)
        return { done: true, value: undefined }
      },
    }
  }

  readonly track: ClientScope['track'] = async (options, acquire) => {
    const { signal, end } = this.#link(toCallOptions('lock', options).signal)
    const held = await acquire({ ...options, signal })
      .finally(end)
      .catch((error: unknown) => {
        this.checkOpen()
        throw error
      })
    const { lock } = held
    if (lock === undefined) return held
    const release = (): Promise<void> => lock.release()
    if (this.#isClosed) await release()
    this.checkOpen()
    this.#cleanups.add(release)
    onAbort(lock.signal, () => this.#cleanups.delete(release))
    return held
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#cleanups].map((cleanup) => cleanup()))
  }

  /** Returns a signal that aborts with the caller's or when the scope closes, until `end` is called. */
  #link(caller: AbortSignal | undefined): { readonly signal: AbortSignal; readonly end: () => void } {
    this.checkOpen()
    const controller = new AbortController()
    const abort = (): void => controller.abort()
    const unlink = onAbort(caller, abort)
    this.#cleanups.add(abort)
    const end = (): void => {
      unlink()
      this.#cleanups.delete(abort)
    }
    return { signal: controller.signal, end }
  }
}

function prefixTxn(prefix: KeyPrefix, request: TxnRequest): TxnRequest {
  // The defaults below would hide an undefined `if` from the parent.
  checkTxnFields(request)
  const { if: conditions = [], then: whenTrue, else: whenFalse = [] } = request
  const prefixCondition = (condition: TxnCondition): TxnCondition => {
    checkObject(condition, 'a condition')
    if ('holds' in condition) return { ...prefix.range(condition), holds: prefix.items(condition.holds, 'holds') }
    return { ...condition, key: prefix.key(condition.key) }
  }
  return {
    ...request,
    if: toList(conditions, 'conditions', Number.POSITIVE_INFINITY).map(prefixCondition),
    then: prefix.items(whenTrue, 'operations'),
    else: prefix.items(whenFalse, 'operations'),
  }
}
