/** The gateway's own client, which runs the code of collections and queues on behalf of requests. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { abortSignalOf, bytesToLatin1, type CollectionName, LIMITS, latin1ToBytes, present } from '../../base/index.ts'
import { type Client, type RequestOptions, RouterClient } from '../../client/index.ts'
import type { Exchange } from '../../gateway/index.ts'
import type { KvOperation } from '../../machine/index.ts'
import { clusterReplaced, errorValue, FlotillaError } from '../../protocol/index.ts'
import { DEFINITION, possibleOwners, splitPartitionName, TextCollection } from '../../recipes/collection/index.ts'
import { Queue } from '../../recipes/queue/index.ts'
import type { CallOptions, GetResponse, Router, ScanRequest, TxnRequest } from '../../router/index.ts'

/** The routes reach the client and the recipes only through this file. */
export type { IncrementOptions, RequestOptions, Tx } from '../../client/index.ts'
export {
  PARTITION_VALUES,
  partitionPath,
  type TextCollection,
  type TextWrite,
  toPartitionName,
} from '../../recipes/collection/index.ts'
export { doneByReceipt } from '../../recipes/queue/index.ts'

/** A cached collection saves a read of its definition. */
const CACHED_MAX = 500
/** A request that reads more may have read a definition of that size, so its collection leaves the cache. */
const CACHED_BYTES_MAX = 64 * 1024

/** A `list` holds all that it reads, and so does an attempt of a `transaction`. The others need only their latest read. */
export type Access = 'read' | 'list' | 'write' | 'transaction'

/** What a request works with. The caller must have checked that the request's token covers each name and key. */
export interface Database {
  readonly client: Client
  readonly options: RequestOptions
  collection(name: CollectionName): TextCollection
  /** The name includes any namespace, and has one character per byte. */
  queue(name: string): Queue
  /** Returns the memory of all earlier reads. */
  forgetReads(): void
}

interface Caller {
  readonly exchange: Exchange
  readonly access: Access
  /** Revisions have a meaning only in this cluster. Empty if it was not yet known. */
  readonly cluster: string
  /** By cache key. It keeps them even if they leave the cache, with what it has learnt about them. */
  readonly collections: Map<string, TextCollection>
  /** The part of the request's memory that its body needs. */
  readonly bodyBytes: number
}

export class CollectionClient {
  /** Requests share the collections, so a router call finds its request through the asynchronous context. */
  readonly #callers = new AsyncLocalStorage<Caller>()
  readonly #collections = new Map<string, TextCollection>()
  /** A queue keeps the pushes of one millisecond in order. */
  readonly #queues = new Map<string, Queue>()
  #client: Client | undefined

  run<Result>(exchange: Exchange, access: Access, work: (db: Database) => Promise<Result>): Promise<Result> {
    const client = this.#client ?? this.#connect(exchange)
    this.#client = client
    const cluster = exchange.services.clusterIdentity()
    const { memory } = exchange
    const caller: Caller = { exchange, access, cluster, collections: new Map(), bodyBytes: memory.bytes }
    const within = (namespace: Uint8Array): Client => (namespace.length === 0 ? client : client.namespace(namespace))
    // The client rejects a timeout of 0. Each of its calls is limited to the exchange's remaining time.
    const timeout = Math.max(1, Math.min(exchange.remainingMs, LIMITS.requestTimeoutMsMax))
    return this.#callers.run(caller, work, {
      client,
      options: { timeout, signal: abortSignalOf(exchange.signal) },
      collection: ({ namespace, name }) => {
        const key = JSON.stringify([cluster, bytesToLatin1(namespace), name])
        const open = () => new TextCollection(within(namespace), name)
        return caller.collections.getOrInsertComputed(key, () => cached(this.#collections, key, open))
      },
      queue: (name) => cached(this.#queues, name, () => new Queue(within(latin1ToBytes(name)), '')),
      forgetReads: () => memory.pool.shrinkTo(memory, caller.bodyBytes),
    })
  }

  #connect({ services: { router, clock, random, storeId } }: Exchange): Client {
    return new RouterClient(
      new Proxy(router, {
        get:
          (_, method) =>
          (...call: unknown[]) =>
            method === 'cachedLeader'
              ? router.cachedLeader(call[0] as string)
              : this.#forward(method as keyof Router, call),
        has: () => false,
      }),
      async () => {},
      undefined,
      { clock, awaited: clock, random, name: storeId },
    )
  }

  /** Makes a router call for the current request. Its last argument holds the options. */
  async #forward(method: keyof Router, call: readonly unknown[]): Promise<unknown> {
    const { exchange, access, cluster, collections, bodyBytes } = present(
      this.#callers.getStore(),
      'the request of a call',
    )
    const { services, memory, remainingMs } = exchange
    if (cluster !== '' && cluster !== services.clusterIdentity()) throw new FlotillaError(clusterReplaced())
    const mayWrite = access === 'write' || access === 'transaction'
    if (!isRead(method, call[0])) {
      if (!mayWrite) throw new FlotillaError(errorValue('PERMISSION_DENIED', 'this route must not write'))
      exchange.mayHaveWritten = true
    }
    if (access === 'read' || access === 'write') memory.pool.shrinkTo(memory, bodyBytes)
    else if (access === 'list' && memory.bytes > LIMITS.batchAnswerBytesMax) throw pageTooLarge()
    const own = call.at(-1) as CallOptions
    const isShared = mayWrite && isRegistration(method, call[0])
    const options = exchange.callOptions({
      ...own,
      timeoutMs: Math.min(own.timeoutMs ?? remainingMs, remainingMs),
      trace: exchange.span?.context,
      witness: exchange,
      memory: isShared ? undefined : memory,
    })
    const send = services.router[method] as (...call: unknown[]) => Promise<unknown>
    // The router starts timers and loops that outlive the request, and must not keep it alive.
    const result = await this.#callers.exit(() => send.call(services.router, ...call.slice(0, -1), options))
    const readBytes = isShared ? ((result as Partial<GetResponse>).found?.value.length ?? 0) : memory.bytes - bodyBytes
    if (memory.isClosed || readBytes > CACHED_BYTES_MAX)
      for (const key of collections.keys()) this.#collections.delete(key)
    return result
  }
}

/** The least recently used entry is first. */
function cached<Value>(cache: Map<string, Value>, key: string, open: () => Value): Value {
  const value = cache.get(key) ?? open()
  cache.delete(key)
  cache.set(key, value)
  if (cache.size > CACHED_MAX) cache.delete(present(cache.keys().next().value, 'a cached key'))
  return value
}

/** Whether another collection, whose definition the token can read, would take this one's keys for its own. */
export async function isNested(exchange: Exchange, fullName: string): Promise<boolean> {
  const keys = possibleOwners(`${fullName}/`)
    .map((name) => name + DEFINITION)
    .filter((key) => exchange.grant?.covers(key) ?? true)
  if (keys.length === 0) return false
  const options = exchange.callOptions({ timeoutMs: exchange.remainingMs })
  const found = await exchange.services.router.getMany(keys, { ...options, consistency: 'linearizable' })
  return found.some((each) => each !== undefined)
}

/** Whether the name is the path of a partition, which would be taken for a collection of its own. */
export async function isPartition(exchange: Exchange, fullName: string): Promise<boolean> {
  const collection = splitPartitionName(fullName)?.collection
  if (collection === undefined) return false
  const key = collection + DEFINITION
  if (exchange.grant?.covers(key) === false) return true
  const options = exchange.callOptions({ timeoutMs: exchange.remainingMs })
  const [master] = await exchange.services.router.getMany([key], { ...options, consistency: 'linearizable' })
  return master !== undefined
}

/**
 * Whether the call can be one by which a request loads or creates a definition. Other requests wait for that while they hold
 * memory, so it must not wait for memory itself.
 */
function isRegistration(method: keyof Router, request: unknown): boolean {
  if (method === 'get') return (request as string).endsWith(DEFINITION)
  return method === 'scan' && (request as ScanRequest).keysOnly === true && (request as ScanRequest).itemsMax === 1
}

function isRead(method: keyof Router, request: unknown): boolean {
  const areGets = (operations: readonly KvOperation[]): boolean => operations.every(({ kind }) => kind === 'get')
  if (method === 'batch') return areGets(request as KvOperation[])
  if (method === 'txn') return areGets((request as TxnRequest).whenTrue) && areGets((request as TxnRequest).whenFalse)
  if (method === 'coordinate') return request === 'queues/time'
  return ['get', 'getMany', 'scan', 'lookUp', 'count', 'snapshot'].includes(method)
}

function pageTooLarge(): FlotillaError {
  const message = `the records of a page must have at most ${LIMITS.batchAnswerBytesMax} bytes`
  return new FlotillaError(errorValue('BATCH_TOO_LARGE', message, { hint: 'Use a lower limit.' }))
}
