/** Admits a store's application commands to bounded per-instance queues, and runs those outside the store loop. */
import type { Key } from '../../shard-map/index.ts'
import {
  exponentialBackoffMs,
  isBulk,
  LIMITS,
  type Logger,
  MemoryPool,
  nextTurn,
  Shares,
  sleep,
  type Timer,
} from '../base/index.ts'
import { RouterClient } from '../client/index.ts'
import { isWaiting, type OperationName } from '../protocol/coordination/index.ts'
import {
  draining,
  type ErrorValue,
  type ExecuteRequest,
  errorValue,
  type FlotillaError,
  isOperationName,
  type Outcome,
} from '../protocol/index.ts'
import { type Caller, Command } from './command.ts'
import { Coordinator } from './coordination/coordinator.ts'
import type { Route } from './coordination/instance.ts'
import { type ExecutorContext, Group } from './group.ts'
import type { MemoryEstimate } from './group-memory.ts'
import { LocalHost } from './local-host.ts'
import { asFlotillaError, type IsolatedHost, type MachineHost } from './machine-host.ts'
import { MachineStats } from './machine-stats.ts'
import type { MachineTable } from './machine-table.ts'

const SWEEP_MS = 50
const DRAIN_MS_MAX = 2_000
/** Small groups never wait for the pool, so their number bounds their memory. */
const RUNNING_GROUPS_MAX = 1024
/** The limits of queued commands and of running groups, as fractions of `memoryBytes`. */
const QUEUED_SHARE = 1 / 8
const RUNNING_SHARE = 1 / 4
/** Large commands, pushes and waiters may fill only this part of the queues, so that others are still accepted. */
const LARGE_COMMANDS_SHARE = 3 / 4
const GROUP_COMMANDS_MAX = 256
/** After this many conflicts, groups are halved, so that one command's contended reads cannot starve the others. */
const CONFLICTS_BEFORE_HALVING = 4
const CONFLICTS_MAX = 40
const BACKOFF_MS_MAX = 50

export interface ExecutorOptions extends Pick<ExecutorContext, 'router' | 'clock' | 'random'> {
  /** The machines that share the store's thread. */
  readonly machines: MachineTable
  /** Runs further machines, with other names. The executor closes it. */
  readonly modules?: IsolatedHost | undefined
  /** The memory budget of the process, from which the executor's limits are derived. */
  readonly memoryBytes: number
  readonly logger: Logger
  /** Whether the store still leads the shard to which a request was routed. */
  readonly leads: (request: Route) => boolean
  /** Reports a bug in the executor. Errors of application code never reach it. */
  readonly onFatal: (error: Error) => void
}

/** The queue of one machine instance. It forms groups, and retries or divides those that fail to commit. */
class InstanceQueue {
  readonly #context: ExecutorContext
  readonly #instance: Key
  readonly #removed: (command: Command) => void
  #commands: Command[] = []
  /** The size limit of the next group. A retry takes no new commands, which could make it fail again. */
  #limit = GROUP_COMMANDS_MAX
  #conflicts = 0
  #estimate: MemoryEstimate | undefined

  constructor(context: ExecutorContext, instance: Key, removed: (command: Command) => void) {
    this.#context = context
    this.#instance = instance
    this.#removed = removed
  }

  get length(): number {
    return this.#commands.length
  }

  push(command: Command): void {
    this.#commands.push(command)
  }

  /** Fails the commands whose deadline is at or before `nowMs`. */
  expire(nowMs: number, errorOf: (outcome: Outcome) => ErrorValue): void {
    for (const command of this.#commands)
      if (command.deadlineMs <= nowMs && !command.hasResponse)
        command.fail(errorOf(command.isRunning ? 'unknown' : 'none'))
  }

  /** Runs one group. The queue must not be empty, and calls must not overlap. */
  async step(): Promise<void> {
    const group = new Group(this.#context, this.#instance, this.#commands.slice(0, this.#limit), this.#estimate)
    const error = await group.run().catch(asFlotillaError)
    this.#estimate = group.memory.estimate
    const { covered } = group
    const mustHalve = error !== undefined && this.#handle(error, covered)
    for (const command of covered) command.isRunning = false
    const open = covered.filter(({ hasResponse }) => !hasResponse).length
    this.#limit = open === 0 ? GROUP_COMMANDS_MAX : Math.ceil(open / (mustHalve ? 2 : 1))
    if (open === 0) this.#conflicts = 0
    if (this.#conflicts > 1) await this.#backOff()
    this.#commands = this.#commands.filter((command) => {
      if (command.hasResponse) this.#removed(command)
      return !command.hasResponse
    })
  }

  /** Handles a failed commit, and returns whether to retry with half of the commands. */
  #handle(error: FlotillaError, covered: readonly Command[]): boolean {
    const { code, message, outcome, retryable } = error
    if (code === 'PRECONDITION_FAILED' && covered.some((command) => !command.checksIncrements)) {
      for (const command of covered) command.checksIncrements = true
      return false
    }
    if (code === 'TRANSACTION_CONFLICT') {
      if (++this.#conflicts < CONFLICTS_MAX) return this.#conflicts > CONFLICTS_BEFORE_HALVING
    } else if (outcome === 'none' && !retryable && code !== 'CLOSED' && code !== 'DISK_FULL') {
      // The transaction itself is unacceptable, for example too large. Bisection finds the command that causes this.
      const [first] = covered
      if (covered.length > 1) return true
      if (first !== undefined && first.verdict === undefined) {
        first.verdict = { kind: 'failure', code, message }
        return false
      }
    }
    for (const command of covered) command.fail(error)
    return false
  }

  #backOff(): Promise<void> {
    const { clock, random } = this.#context
    const delayMs = 1 + random.below(exponentialBackoffMs(this.#conflicts, 1, BACKOFF_MS_MAX))
    return sleep(clock, delayMs)
  }
}

export class Executor {
  readonly stats: MachineStats
  readonly #hosts: ReadonlyMap<string, MachineHost>
  readonly #context: ExecutorContext
  readonly #coordinator: Coordinator
  readonly #options: ExecutorOptions
  /** A queue exists, and is being run, exactly while it has commands. */
  readonly #queues = new Map<Key, InstanceQueue>()
  /** Resumes the queues that wait for a running group to end, in arrival order. */
  readonly #waiting = new Set<() => void>()
  /** Queued bytes. The classes have separate shares, so that a token's waiters cannot block its renewals. */
  readonly #bulkBytes = new Shares()
  readonly #smallBytes = new Shares()
  #runningGroups = 0
  #sweeper: Timer | undefined
  #isDraining = false

  constructor(options: ExecutorOptions) {
    const { router, clock, random, machines, modules, memoryBytes, logger } = options
    const hosts: MachineHost[] = [new LocalHost(machines, clock), ...(modules === undefined ? [] : [modules])]
    this.#hosts = new Map(hosts.flatMap((host) => host.names.map((name) => [name, host])))
    this.stats = new MachineStats([...this.#hosts.keys()], clock, logger)
    if (modules !== undefined) modules.onStrayFault = (machine, stack) => this.stats.recordFault(machine, stack)
    const pool = new MemoryPool(RUNNING_SHARE * memoryBytes, clock)
    this.#options = options
    this.#context = {
      router,
      clock,
      random,
      pool,
      stats: this.stats,
      client: new RouterClient(router, async () => {}),
    }
    this.#coordinator = new Coordinator({
      ...this.#context,
      leads: options.leads,
      logger: options.logger,
      onFatal: options.onFatal,
    })
  }

  submit(request: ExecuteRequest, caller: Caller): void {
    if (isOperationName(request.machine)) {
      this.#coordinate(request.machine, request, caller)
      return
    }
    const host = this.#hosts.get(request.machine)
    if (host === undefined) {
      caller.respond({ kind: 'execute', outcome: { kind: 'no-machine' } })
      return
    }
    const command = new Command(request, host, caller)
    const error = this.#admissionError(command)
    if (error !== undefined) {
      command.fail(error)
      return
    }
    this.#sharesOf(command).add(command.request.tokenName, command.bytes)
    this.#queueOf(request.key).push(command)
    this.#sweeper ??= this.#context.clock.after(SWEEP_MS, this.#sweep)
  }

  /** Periodically deletes the catalog's entries of deleted queues. One store of the cluster must keep calling it. */
  tidy(nowMs: number): void {
    if (!this.#isDraining) this.#coordinator.catalog.tidy(nowMs)
  }

  /** The machines that had a fault in the last minute. */
  failingMachines(): string[] {
    return this.stats.failing
  }

  /** Rejects new commands, and waits briefly for the accepted ones. */
  async drain(): Promise<void> {
    const { clock } = this.#context
    this.#isDraining = true
    this.#coordinator.dismissWaiters()
    const isBusy = (): boolean => this.#queues.size > 0 || this.#coordinator.isRunning
    for (const untilMs = clock.nowMs() + DRAIN_MS_MAX; isBusy() && clock.nowMs() < untilMs;)
      await sleep(clock, SWEEP_MS)
  }

  close(): void {
    this.#isDraining = true
    this.#sweeper?.cancel()
    for (const queue of this.#queues.values()) queue.expire(Number.POSITIVE_INFINITY, draining)
    this.#coordinator.close(draining)
    this.#options.modules?.close()
  }

  #coordinate(name: OperationName, request: ExecuteRequest, caller: Caller): void {
    const command: Command = new Command(request, undefined, {
      deadlineMs: caller.deadlineMs,
      respond: (reply) => {
        this.#removed(command)
        caller.respond(reply)
      },
    })
    const error = this.#admissionError(command)
    this.#sharesOf(command).add(command.request.tokenName, command.bytes)
    if (error !== undefined) command.fail(error)
    else this.#coordinator.submit(name, command)
    if (!this.#isDraining) this.#sweeper ??= this.#context.clock.after(SWEEP_MS, this.#sweep)
  }

  #admissionError(command: Command): ErrorValue | undefined {
    const { request } = command
    if (this.#isDraining) return draining()
    if ((this.#queues.get(request.key)?.length ?? 0) >= LIMITS.instanceQueueMax)
      return errorValue('OVERLOADED', `the machine instance already has ${LIMITS.instanceQueueMax} queued commands`)
    const shares = this.#sharesOf(command)
    const bytesMax = QUEUED_SHARE * this.#options.memoryBytes
    const limit =
      shares === this.#bulkBytes
        ? Math.min(LARGE_COMMANDS_SHARE * bytesMax, bytesMax - this.#smallBytes.total)
        : bytesMax - this.#bulkBytes.total
    if (shares.admits(request.tokenName, limit)) return undefined
    const message = `the store already has ${this.#bulkBytes.total + this.#smallBytes.total} bytes of queued commands`
    return errorValue('OVERLOADED', message, { reason: 'memory' })
  }

  #sharesOf({ request, bytes }: Command): Shares {
    const addsBacklog = request.machine === 'queues/push' || isWaiting(request.machine)
    return isBulk(bytes) || addsBacklog ? this.#bulkBytes : this.#smallBytes
  }

  #queueOf(instance: Key): InstanceQueue {
    const known = this.#queues.get(instance)
    if (known !== undefined) return known
    const queue = new InstanceQueue(this.#context, instance, this.#removed)
    this.#queues.set(instance, queue)
    this.#run(instance, queue).catch(this.#options.onFatal)
    return queue
  }

  async #run(instance: Key, queue: InstanceQueue): Promise<void> {
    do {
      // Leaves the store's turn, and lets the commands that arrive in the same turn join the group.
      await nextTurn(this.#context.clock)
      if (this.#runningGroups < RUNNING_GROUPS_MAX) this.#runningGroups++
      else await new Promise<void>((resolve) => this.#waiting.add(resolve))
      await queue.step()
      this.#startNextGroup()
    } while (queue.length > 0)
    this.#queues.delete(instance)
  }

  #startNextGroup(): void {
    const [resume] = this.#waiting
    if (resume === undefined) this.#runningGroups--
    else this.#waiting.delete(resume)
    resume?.()
  }

  readonly #removed = (command: Command): void => {
    this.#sharesOf(command).add(command.request.tokenName, -command.bytes)
  }

  readonly #sweep = (): void => {
    const { clock } = this.#context
    this.#sweeper =
      this.#queues.size === 0 && this.#coordinator.isEmpty ? undefined : clock.after(SWEEP_MS, this.#sweep)
    this.#coordinator.sweep(clock.nowMs(), timedOut)
    for (const queue of this.#queues.values()) queue.expire(clock.nowMs(), timedOut)
  }
}

function timedOut(outcome: Outcome): ErrorValue {
  const state = outcome === 'none' ? 'was still queued' : 'was still running, and may take effect'
  return errorValue('TIMEOUT', `at its deadline the command ${state}`, { outcome })
}
