/** Implements `Admin` with requests to a gateway's admin routes. The gateway may be remote or in this process. */

import { exponentialBackoffMs, sleep } from '../../base/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { invalidArgument, toKey } from '../arguments.ts'
import type { RequestOptions } from '../basic-types.ts'
import { webTimers } from '../http/transport/index.ts'
import { checkObject, toCallOptions } from '../options.ts'
import type { ClusterStatus, OperatorStatus, ShardStatus, StoreStatus } from './documents.ts'
import type { Admin, ChangeOptions } from './types.ts'

export interface AdminRequest {
  readonly method: 'GET' | 'POST'
  readonly path: string
  readonly body?: object
  readonly isWrite: boolean
  readonly limits: { readonly timeoutMs?: number; readonly signal?: AbortSignal }
}

/** Resolves with the JSON body of a successful response. */
export type SendAdmin = (request: AdminRequest) => Promise<unknown>

const WAIT_MS_DEFAULT = 60_000
const POLL_MS_MIN = 20
const POLL_MS_MAX = 500

export class AdminApi implements Admin {
  readonly #send: SendAdmin

  constructor(send: SendAdmin) {
    this.#send = send
  }

  status(options?: RequestOptions): Promise<ClusterStatus> {
    return this.#get('status', options)
  }

  async stores(options?: RequestOptions): Promise<StoreStatus[]> {
    return (await this.#get<{ stores: StoreStatus[] }>('stores', options)).stores
  }

  async shards(options?: RequestOptions): Promise<ShardStatus[]> {
    const all: ShardStatus[] = []
    for (let path = 'shards'; ;) {
      const { shards, next } = await this.#get<{ shards: ShardStatus[]; next: string | null }>(path, options)
      all.push(...shards)
      if (typeof next !== 'string') return all
      path = `shards?cursor=${encodeURIComponent(next)}`
    }
  }

  async operator(id: string, options?: RequestOptions): Promise<OperatorStatus> {
    return await this.#get(`operators/${toPathSegment(id, 'an operator id')}`, options)
  }

  async split(shard: number, options: Parameters<Admin['split']>[1] = {}): Promise<OperatorStatus> {
    checkObject(options, 'options')
    const { key, policy, ...rest } = options
    const at = key === undefined ? {} : { key: btoa(toKey(key)), keyEncoding: 'base64' }
    return await this.changeShard(shard, 'split', { ...at, policy }, rest)
  }

  async merge(shard: number, options: Parameters<Admin['merge']>[1] = {}): Promise<OperatorStatus> {
    checkObject(options, 'options')
    const { with: other, ...rest } = options
    return await this.changeShard(shard, 'merge', { with: other }, rest)
  }

  move(shard: number, from: string, to: string, options?: ChangeOptions): Promise<OperatorStatus> {
    return this.changeShard(shard, 'move', { from, to }, options)
  }

  transferLeader(shard: number, store: string, options?: ChangeOptions): Promise<OperatorStatus> {
    return this.changeShard(shard, 'transfer-leader', { store }, options)
  }

  async rebalance(options: ChangeOptions = {}): Promise<OperatorStatus[]> {
    const { operators } = await this.#post<{ operators: OperatorStatus[] }>('rebalance', {}, options)
    return await Promise.all(operators.map((operator) => this.#finish(operator, options)))
  }

  drain(store: string, options?: ChangeOptions): Promise<OperatorStatus> {
    return this.#changeStore(store, 'drain', options)
  }

  decommission(store: string, options?: ChangeOptions): Promise<OperatorStatus> {
    return this.#changeStore(store, 'decommission', options)
  }

  recommission(store: string, options?: ChangeOptions): Promise<OperatorStatus> {
    return this.#changeStore(store, 'recommission', options)
  }

  /** Starts any kind of shard operator. The CLI uses it for the kinds that have no method. */
  async changeShard(shard: number, kind: string, body: object, options?: ChangeOptions): Promise<OperatorStatus> {
    if (!Number.isSafeInteger(shard) || shard < 0) throw invalidArgument('a shard id must be a whole number')
    return await this.start(`shards/${shard}/${kind}`, body, options)
  }

  /** Starts the operator of the route `/admin/{path}`. */
  async start(path: string, body: object, options: ChangeOptions = {}): Promise<OperatorStatus> {
    return await this.#finish(await this.#post(path, body, options), options)
  }

  async #changeStore(store: string, kind: string, options: ChangeOptions | undefined): Promise<OperatorStatus> {
    return await this.start(`stores/${toPathSegment(store, 'a store id')}/${kind}`, {}, options)
  }

  async #get<Document>(path: string, options: RequestOptions = {}): Promise<Document> {
    const limits = toCallOptions('admin query', options)
    return (await this.#send({ method: 'GET', path: `/admin/${path}`, isWrite: false, limits })) as Document
  }

  async #post<Document>(route: string, body: object, options: ChangeOptions): Promise<Document> {
    const limits = toCallOptions('admin change', options)
    const isWrite = options.dryRun !== true
    const path = `/admin/${route}${isWrite ? '' : '?dry_run=true'}`
    return (await this.#send({ method: 'POST', path, body, isWrite, limits })) as Document
  }

  async #finish(started: OperatorStatus, options: ChangeOptions): Promise<OperatorStatus> {
    const { wait = WAIT_MS_DEFAULT, dryRun, ...request } = options
    const { id } = started
    if (id === null || dryRun === true || wait === 0) return started
    const untilMs = webTimers.nowMs() + wait
    const details = { outcome: 'unknown', retryable: false, hint: `see admin.operator('${id}')` } as const
    let operator = started
    for (let polls = 0; operator.state === 'running'; polls++) {
      const leftMs = untilMs - webTimers.nowMs()
      if (leftMs <= 0)
        throw new FlotillaError({
          code: 'TIMEOUT',
          message: `operator ${id} is still running after ${wait} ms${operator.waitsFor ? `: ${operator.waitsFor}` : ''}`,
          ...details,
        })
      await sleep(webTimers, Math.min(exponentialBackoffMs(polls, POLL_MS_MIN, POLL_MS_MAX), leftMs), options.signal)
      operator = await this.operator(id, request).catch((error: unknown) => {
        if (!(error instanceof FlotillaError)) throw error
        // The operator survives an election of the placement driver.
        if (error.retryable && error.code !== 'ABORTED') return operator
        throw new FlotillaError({
          code: error.code,
          message: `operator ${id} has started, but ${error.message}`,
          ...details,
        })
      })
    }
    if (operator.state === 'finished') return operator
    const message = `operator ${id} ended as ${operator.state}${operator.error === null ? '' : `: ${operator.error}`}`
    throw new FlotillaError({ code: 'ABORTED', message, ...details })
  }
}

function toPathSegment(text: string, what: string): string {
  if (typeof text === 'string' && text.isWellFormed() && !/^\.{0,2}$/.test(text)) return encodeURIComponent(text)
  throw invalidArgument(`${what} must be a non-empty string`)
}
