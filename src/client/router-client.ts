/** The client over a router, which sends requests directly to the stores. Used in-process and over NATS. */

import type { Key, ShardId } from '../../shard-map/index.ts'
import { integerBytes, type KeyRange, LIMITS, present } from '../base/index.ts'
import type { KvOperation, KvOperationResult } from '../machine/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'
import type { Found, MachineCommand } from '../protocol/index.ts'
import type {
  BatchItemResponse,
  FollowingRouter,
  GetResponse,
  LookupRequest,
  LookupResponse,
  Router,
  ScanRequest,
  ScanResponse,
  TxnRequest,
  WatchRequest,
  WriteCallOptions,
} from '../router/index.ts'
import type { SendAdmin } from './admin/index.ts'
import type {
  Backend,
  CallContext,
  CommitOptions,
  DeletedRange,
  OpenBackend,
  Operation,
  ScanRange,
  SnapshotReader,
} from './backend.ts'
import { BaseClient } from './base-client.ts'
import { entryOf, ownBytes, withStaleness } from './entries.ts'
import { type ClientTracing, type ObservedCall, tracedCall } from './request-trace.ts'
import type { ClientWorld } from './transactions.ts'
import type { BatchResult, EntryOf, OwnedBytes, TxnResult, WatchEvent } from './types.ts'
import { WatchIterator } from './watch-iterator.ts'

export class RouterClient extends BaseClient {
  /** `close` releases the resources opened for this client. Without `tracing`, its calls are not recorded. */
  constructor(
    router: Router | Pick<FollowingRouter, 'current' | 'onReplaced'>,
    close: () => Promise<void>,
    tracing?: ClientTracing,
    world?: ClientWorld,
    newKey?: () => string,
    admin?: SendAdmin,
    failure?: () => Error | undefined,
  ) {
    const backendOf = (current: Router): Backend => new RouterBackend(current, close, tracing, admin)
    const open: OpenBackend = (replace) => {
      if (!('current' in router)) return backendOf(router)
      router.onReplaced = (next) => replace(backendOf(next))
      return backendOf(router.current)
    }
    super(open, { world, newKey, failure })
  }
}

class RouterBackend implements Backend {
  readonly close: () => Promise<void>
  readonly admin: SendAdmin
  readonly #router: Router
  readonly #tracing: ClientTracing | undefined

  constructor(
    router: Router,
    close: () => Promise<void>,
    tracing: ClientTracing | undefined,
    admin: SendAdmin | undefined,
  ) {
    this.admin = (request) => present(admin, 'the admin API of this client')(request)
    this.#router = router
    this.close = close
    this.#tracing = tracing
  }

  get(key: Key, call: CallContext): Promise<OwnedBytes | undefined> {
    return this.#read(key, call, false, valueIn)
  }

  getEntry(key: Key, call: CallContext): Promise<EntryOf | undefined> {
    const entryIn = ({ found, stalenessMs }: GetResponse) =>
      found && withStaleness(entryOf(key, found), call.consistency === 'stale' ? stalenessMs : undefined)
    return this.#read(key, call, true, entryIn)
  }

  getMany(keys: readonly Key[], call: CallContext): Promise<(OwnedBytes | undefined)[]> {
    const { consistency } = call
    return this.#call('getMany', call, (options) => this.#router.getMany(keys, { ...options, consistency }), copyValues)
  }

  getEntries(keys: readonly Key[], call: CallContext): Promise<(EntryOf | undefined)[]> {
    return this.#call(
      'getMany',
      call,
      (options) => this.#router.getMany(keys, { ...options, consistency: 'linearizable', withTtls: true }),
      (found) => found.map((each, i) => each && entryOf(keys[i] as Key, each)),
    )
  }

  put(
    { key, value, condition, ttlSeconds, keepTtl }: Operation<'put'>,
    call: CallContext,
  ): Promise<{ revision: number }> {
    return this.#call(
      'put',
      call,
      (options) => this.#router.put(key, value, condition, { ...options, ttlSeconds, keepTtl }),
      ({ result, served }) => {
        if (result.kind === 'put') return { revision: result.revision }
        throw preconditionFailed(result, served.shard)
      },
      key,
    )
  }

  increment(operation: Operation<'increment'>, call: CallContext): Promise<number> {
    return this.#call(
      'increment',
      call,
      (options) => this.#router.batch([operation], { ...options, atomic: false }),
      ([response]) => {
        if (response?.ok === false) throw new FlotillaError(response.error)
        return present(
          response?.result.kind === 'increment' ? response.result.sum : undefined,
          'the result of an increment',
        )
      },
    )
  }

  touch({ key, ttlSeconds, condition }: Operation<'touch'>, call: CallContext): Promise<boolean> {
    return this.#call(
      'touch',
      call,
      (options) => this.#router.touch(key, ttlSeconds, condition, options),
      ({ result, served }) => {
        if (result.kind === 'touch') return result.found
        throw preconditionFailed(result, served.shard)
      },
    )
  }

  delete({ key, condition }: Operation<'delete'>, call: CallContext): Promise<boolean> {
    return this.#call(
      'del',
      call,
      (options) => this.#router.delete(key, condition, options),
      ({ result, served }) => {
        if (result.kind === 'delete') return result.deleted
        throw preconditionFailed(result, served.shard)
      },
      key,
    )
  }

  count({ start, end }: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<number> {
    const { consistency } = call
    const countPages = async (options: WriteCallOptions): Promise<number> => {
      for (let total = 0, from = start; ;) {
        const { count, next } = await this.#router.count({ start: from, end, consistency }, options)
        total += count
        if (next === undefined) return total
        from = next
      }
    }
    return this.#call('count', call, countPages, unchanged)
  }

  deleteRange({ start, end, limit }: DeletedRange, call: CallContext): Promise<number> {
    return this.#call(
      'deleteRange',
      call,
      (options) => this.#router.deleteRange(start, end, { ...options, limit, shouldContinue: () => true }),
      ({ deleted }) => deleted,
    )
  }

  batch(operations: readonly KvOperation[], atomic: boolean, call: CallContext): Promise<BatchResult[]> {
    return this.#call(
      'batch',
      call,
      (options) => this.#router.batch(operations, { ...options, atomic }),
      (responses) => responses.map(fromResponse),
    )
  }

  txn(request: TxnRequest, { revisions, turn }: CommitOptions, call: CallContext): Promise<TxnResult> {
    return this.#call(
      'txn',
      call,
      (options) => this.#router.txn(request, { ...options, revisions, turn }),
      ({ succeeded, results }) => ({ succeeded, results: results.map(fromResult) }),
    )
  }

  cachedShard(key: Key): KeyRange | undefined {
    return this.#router.cachedLeader(key)?.shard
  }

  execute(command: MachineCommand, call: CallContext): Promise<unknown> {
    return this.#call('execute', call, (options) => this.#router.execute(command, options), JSON.parse)
  }

  coordinate(...[name, target, fields, call]: Parameters<Backend['coordinate']>): Promise<object> {
    const run = (options: WriteCallOptions) => this.#router.coordinate(name, target, fields, options)
    // The time for which a caller chose to wait is not latency.
    return 'wait' in fields && fields.wait ? this.#traced(name, call, run) : this.#call(name, call, run, unchanged)
  }

  scan(range: ScanRange, call: CallContext): AsyncIterable<EntryOf[]> {
    const { consistency } = call
    return pages(range, consistency === 'stale', (page) =>
      this.#call(
        'scan',
        call,
        (options) => this.#router.scan({ ...page, consistency, withTtls: true }, options),
        unchanged,
      ),
    )
  }

  scanAtOnce({ start, end, reverse, limit }: ScanRange, call: CallContext): Promise<EntryOf[] | undefined> {
    const page = { start, end, reverse, keysOnly: false, itemsMax: Math.min(limit, LIMITS.scanPageItemsMax) }
    return this.#call(
      'scan',
      call,
      (options) => this.#router.scan({ ...page, consistency: 'linearizable', withTtls: true }, options),
      ({ items, next, isAtomic }) =>
        isAtomic && (next === undefined || items.length === limit)
          ? items.map((item) => entryOf(item.key, item))
          : undefined,
    )
  }

  lookUp(request: LookupRequest, call: CallContext): Promise<LookupResponse> {
    const { consistency } = call
    return this.#call('scan', call, (options) => this.#router.lookUp(request, { ...options, consistency }), unchanged)
  }

  async snapshot(bounds: Pick<ScanRange, 'start' | 'end'>, call: CallContext): Promise<SnapshotReader> {
    const snapshot = await this.#call('snapshot', call, () => this.#router.snapshot(bounds, call.limits), unchanged)
    return {
      id: snapshot.id,
      getMany: (keys, own) => this.#call('snapshot.getMany', own, () => snapshot.getMany(keys, own.limits), copyValues),
      scan: (range, own) =>
        pages(range, false, (page) =>
          this.#call('snapshot.scan', own, () => snapshot.scan(page, own.limits), unchanged),
        ),
      lookUp: (request, own) => this.#call('snapshot.scan', own, () => snapshot.lookUp(request, own.limits), unchanged),
      close: () => snapshot.close(),
    }
  }

  watch(begin: () => readonly [WatchRequest, CallContext]): AsyncIterableIterator<WatchEvent> {
    return new WatchIterator(() => {
      const [request, { limits }] = begin()
      return this.#router.watch(request, limits)
    })
  }

  #read<T>(key: Key, call: CallContext, withTtls: boolean, finish: (response: GetResponse) => T): Promise<T> {
    const { consistency } = call
    const get = (options: WriteCallOptions) => this.#router.get(key, { ...options, consistency, withTtls })
    return this.#call('get', call, get, finish, key)
  }

  /** `finish` converts the router's response here, so that observing a call costs no further promise. */
  async #call<Response, T>(
    operation: string,
    call: CallContext,
    run: (options: WriteCallOptions) => Promise<Response>,
    finish: (response: Response) => T,
    key?: Key,
  ): Promise<T> {
    const witness = this.#tracing?.observer?.begin(operation, key)
    try {
      const result = finish(await this.#traced(operation, call, run, witness))
      witness?.ended(result !== undefined)
      return result
    } catch (error) {
      witness?.failed(error)
      throw error
    }
  }

  #traced<T>(
    operation: string,
    { limits, idempotencyKey, traceparent }: CallContext,
    run: (options: WriteCallOptions) => Promise<T>,
    witness?: ObservedCall,
  ): Promise<T> {
    const tracing = this.#tracing
    if (tracing === undefined || !tracing.tracer.isOn) return run({ ...limits, idempotencyKey, witness })
    return tracedCall(tracing, operation, traceparent, (trace) => {
      if (witness !== undefined) witness.trace = trace
      return run({ ...limits, idempotencyKey, witness, trace })
    })
  }
}

async function* pages(
  range: ScanRange,
  isStale: boolean,
  read: (page: Omit<ScanRequest, 'consistency'>) => Promise<ScanResponse>,
): AsyncGenerator<EntryOf[]> {
  const { reverse, keysOnly = false } = range
  let { start, end, limit: left } = range
  while (left > 0) {
    const page = await read({ start, end, reverse, keysOnly, itemsMax: Math.min(left, LIMITS.scanPageItemsMax) })
    yield page.items.map((item) => withStaleness(entryOf(item.key, item), isStale ? page.stalenessMs : undefined))
    left -= page.items.length
    if (page.next === undefined) return
    if (reverse) end = page.next
    else start = page.next
  }
}

function copyValue(found: Found | undefined): OwnedBytes | undefined {
  return found && ownBytes(found.value)
}

function copyValues(found: readonly (Found | undefined)[]): (OwnedBytes | undefined)[] {
  return found.map(copyValue)
}

function valueIn({ found }: GetResponse): OwnedBytes | undefined {
  return copyValue(found)
}

function unchanged<T>(response: T): T {
  return response
}

function fromResponse(response: BatchItemResponse): BatchResult {
  if (!response.ok) return { ok: false, error: new FlotillaError(response.error) }
  const { result } = response
  return result.kind === 'condition-failed' ? { ok: false, error: preconditionFailed(result) } : fromResult(result)
}

function fromResult(result: KvOperationResult): TxnResult['results'][number] {
  switch (result.kind) {
    case 'put':
      return { ok: true, revision: result.revision }
    case 'increment':
      return { ok: true, revision: result.revision, value: integerBytes(result.sum), number: result.sum }
    case 'delete':
      return { ok: true, deleted: result.deleted ? 1 : 0, revision: result.revision }
    case 'touch':
      return result.found ? { ok: true, found: true, revision: result.revision } : { ok: true, found: false }
    case 'get':
      return result.found
        ? { ok: true, found: true, value: ownBytes(result.value), revision: result.revision }
        : { ok: true, found: false }
    case 'condition-failed':
      throw preconditionFailed(result)
  }
}

function preconditionFailed(result: KvOperationResult, shard?: ShardId): FlotillaError {
  const revision = result.kind === 'condition-failed' ? result.revision : undefined
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    message:
      revision === undefined
        ? 'the condition does not hold: the key does not exist'
        : `the condition does not hold: the key is at revision ${revision}`,
    outcome: 'none',
    retryable: false,
    revision: revision ?? null,
    ...(shard === undefined ? {} : { shard }),
  })
}
