/**
 * Routes a command of an application state machine to the leader of its instance key. If that store lacks the machine,
 * all routers try the other stores in the same order, so that an instance still has one executor. Safety does not
 * depend on that, because executors validate their reads at commit.
 */
import type { StoreId } from '../../shard-map/index.ts'
import { contentHash, fnv1a, LIMITS, utf8Encode } from '../base/index.ts'
import { isQuery } from '../protocol/coordination/index.ts'
import {
  ANY_STORE,
  type CommandOutcome,
  type ErrorValue,
  type ExecuteRequest,
  errorValue,
  FlotillaError,
  isOperationName,
  type MachineCommand,
} from '../protocol/index.ts'
import { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, route, until } from './route.ts'
import type { CallTarget } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { WriteCallOptions } from './types.ts'

const RETRY_MS = 100
const REFRESH_MS = 500

export class Execution {
  readonly #context: RoutingContext
  readonly #command: MachineCommand
  readonly #options: WriteCallOptions
  readonly #deadlineMs: number
  readonly #retry: IdempotentRetry | undefined

  constructor(context: RoutingContext, command: MachineCommand, options: WriteCallOptions) {
    const { idempotencyKey } = options
    this.#context = context
    this.#command = command
    this.#options = options
    this.#deadlineMs = deadlineOf(context, options)
    if (idempotencyKey !== undefined)
      this.#retry = new IdempotentRetry(idempotencyKey, fingerprintOf(command), context.time)
  }

  /** Resolves with the result as JSON text. */
  async run(): Promise<string> {
    const { clock, refresher, backoffs, channel } = this.#context
    const pause = async (): Promise<void> => {
      if (!(await backoffs.pause(RETRY_MS))) throw new FlotillaError(this.#retry?.lost ?? channel.closedError)
    }
    for (let isMapFresh = false; ;) {
      const outcome = await this.#search()
      if (outcome.kind === 'result') return outcome.json
      if (outcome.kind === 'failure') throw new FlotillaError(errorOf(outcome))
      const leftMs = this.#deadlineMs - clock.nowMs()
      if (outcome.kind === 'late') {
        if (this.#retry?.corrected(outcome.clockMs) === true && leftMs > 0) continue
        throw new FlotillaError(this.#retry?.lost ?? errorValue('TIMEOUT', 'the command was not evaluated in time'))
      }
      const lost = this.#retry?.lost
      if (leftMs <= RETRY_MS || (isMapFresh && lost === undefined)) throw new FlotillaError(lost ?? this.#notFound())
      // A store with the machine may have just joined, or may return after losing an attempt.
      if (isMapFresh) await pause()
      else await new Promise<void>((resolve) => refresher.refresh(Math.min(REFRESH_MS, leftMs), resolve))
      // A failed refresh proves nothing about the stores that have joined.
      isMapFresh ||= refresher.isFresh
      if (!isMapFresh) await pause()
    }
  }

  async #search(): Promise<CommandOutcome> {
    const { cache, channel } = this.#context
    let outcome = await this.#send(undefined)
    if (outcome.kind !== 'no-machine') return outcome
    if (isOperationName(this.#command.machine)) {
      // The operation is newer than its leader. No other store may run it.
      const message = 'the leader of this lock or queue runs an older release; upgrade that store'
      throw new FlotillaError(this.#retry?.lost ?? errorValue('NOT_READY', message, { reason: 'upgrade-required' }))
    }
    // Rendezvous hashing spreads the instances, and moves few of them when a store joins or leaves.
    const ranked = cache.allStores.map((store) => ({ store, rank: fnv1a(`${store}/${this.#command.key}`) }))
    for (const { store } of ranked.sort((a, b) => a.rank - b.rank)) {
      if (!channel.isAbsent(store)) outcome = await this.#send(store)
      if (outcome.kind !== 'no-machine') break
    }
    return outcome
  }

  /** Sends the command to `store`, or to the leader. A store that becomes unreachable counts as lacking the machine. */
  async #send(store: StoreId | undefined): Promise<CommandOutcome> {
    const context = this.#context
    const { machine, key, command, namespaceBytes, prefixes } = this.#command
    const target: CallTarget<'execute'> = {
      shard: () => context.cache.locate(key),
      request: (shard): ExecuteRequest => ({
        kind: 'execute',
        shard: store === undefined ? shard.id : ANY_STORE,
        rangeEpoch: shard.epoch.range,
        machine,
        key,
        command,
        namespaceBytes,
        prefixes,
        timeoutMs: this.#options.timeoutMs ?? LIMITS.requestTimeoutMsDefault,
        once: this.#retry?.envelope(),
        tokenName: this.#options.tokenName,
      }),
      store,
      // Counting can take longer than one attempt of a read.
      isRead: machine.endsWith('/abandon') || (isQuery(machine) && machine !== 'queues/counts'),
      anyReplica: false,
      retry: this.#retry,
      unserved: { kind: 'execute', outcome: { kind: 'no-machine' } },
    }
    const { reply } = await route(context, target, until(context, this.#options, this.#deadlineMs))
    return reply.outcome
  }

  #notFound(): ErrorValue {
    const { cache, channel } = this.#context
    const absent = cache.allStores.filter((store) => channel.isAbsent(store))
    const unreachable = absent.length === 0 ? '' : ` (unreachable: ${absent.join(', ')})`
    const message = `no store has the machine ${this.#command.machine}${unreachable}`
    return errorValue('MACHINE_NOT_FOUND', message, { retryable: absent.length > 0 })
  }
}

function errorOf({
  code,
  message,
  applicationCode,
  detailsJson,
  isFault,
}: CommandOutcome & { kind: 'failure' }): ErrorValue {
  return errorValue(code, message, {
    ...(applicationCode === undefined ? {} : { applicationCode }),
    ...(detailsJson === undefined ? {} : { details: JSON.parse(detailsJson) }),
    ...(isFault === true
      ? { reason: 'machine-fault', hint: 'Fix the machine. The store that ran it has logged the cause.' }
      : {}),
  })
}

/** Includes the token's prefixes, so that a stored result is never returned to a caller with different access. */
function fingerprintOf({ machine, command, namespaceBytes, prefixes }: MachineCommand): number {
  return contentHash(utf8Encode(JSON.stringify([machine, namespaceBytes, prefixes.toSorted()]) + command))
}
