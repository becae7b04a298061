/** Admits a store's application commands to bounded per-instance queues, and runs those outside the store loop. */
import type { Key } from '../../shard-map/index.ts'
import { LIMITS, type Timer } from '../base/index.ts'
import { RouterClient } from '../client/index.ts'
import { draining, type ErrorValue, type ExecuteRequest, errorValue, type Outcome } from '../protocol/index.ts'
import { type Caller, Command } from './command.ts'
import type { ExecutorContext } from './group.ts'
import { InstanceQueue } from './instance-queue.ts'
import type { MachineTable } from './machine-table.ts'

const SWEEP_MS = 50
const DRAIN_MS_MAX = 2_000
/** The approximate memory of a queued command, without its text. */
const COMMAND_OVERHEAD_BYTES = 1024

export interface ExecutorOptions extends Omit<ExecutorContext, 'client'> {
  readonly machines: MachineTable
  /** Reports a bug in the executor. Errors of application code never reach it. */
  readonly onFatal: (error: Error) => void
}

export class Executor {
  readonly #context: ExecutorContext
  readonly #options: ExecutorOptions
  /** A queue exists, and is being run, exactly while it has commands. */
  readonly #queues = new Map<Key, InstanceQueue>()
  #queuedBytes = 0
  #sweeper: Timer | undefined
  #isDraining = false

  constructor(options: ExecutorOptions) {
    const { router, clock, random } = options
    this.#options = options
    this.#context = { router, clock, random, client: new RouterClient(router, async () => {}) }
  }

  submit(request: ExecuteRequest, caller: Caller): void {
    const machine = this.#options.machines.get(request.machine)
    if (machine === undefined) {
      caller.answer({ kind: 'execute', outcome: { kind: 'no-machine' } })
      return
    }
    const command = new Command(request, machine, caller)
    const error = this.#admissionError(request.key)
    if (error !== undefined) {
      command.fail(error)
      return
    }
    this.#queuedBytes += bytesOf(command)
    this.#queueOf(request.key).push(command)
    this.#sweeper ??= this.#context.clock.after(SWEEP_MS, this.#sweep)
  }

  /** Rejects new commands, and waits briefly for the accepted ones. */
  async drain(): Promise<void> {
    const { clock } = this.#context
    this.#isDraining = true
    for (const untilMs = clock.nowMs() + DRAIN_MS_MAX; this.#queues.size > 0 && clock.nowMs() < untilMs; )
      await new Promise<void>((resolve) => void clock.after(SWEEP_MS, resolve))
  }

  close(): void {
    this.#isDraining = true
    this.#sweeper?.cancel()
    for (const queue of this.#queues.values()) queue.expire(Number.POSITIVE_INFINITY, draining)
  }

  #admissionError(instance: Key): ErrorValue | undefined {
    if (this.#isDraining) return draining()
    if ((this.#queues.get(instance)?.length ?? 0) >= LIMITS.instanceQueueMax)
      return errorValue('OVERLOADED', `the machine instance already has ${LIMITS.instanceQueueMax} queued commands`)
    if (this.#queuedBytes < LIMITS.commandQueuesBytesMax) return undefined
    return errorValue('OVERLOADED', `the store already has ${LIMITS.commandQueuesBytesMax} bytes of queued commands`)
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
      await new Promise<void>((resolve) => this.#context.clock.soon(resolve))
      await queue.step()
    } while (queue.length > 0)
    this.#queues.delete(instance)
  }

  readonly #removed = (command: Command): void => {
    this.#queuedBytes -= bytesOf(command)
  }

  readonly #sweep = (): void => {
    const { clock } = this.#context
    this.#sweeper = this.#queues.size === 0 ? undefined : clock.after(SWEEP_MS, this.#sweep)
    for (const queue of this.#queues.values()) queue.expire(clock.nowMs(), timedOut)
  }
}

function bytesOf({ request }: Command): number {
  return COMMAND_OVERHEAD_BYTES + request.key.length + request.command.length
}

function timedOut(outcome: Outcome): ErrorValue {
  const state = outcome === 'none' ? 'was still queued' : 'was still running, and may take effect'
  return errorValue('TIMEOUT', `at its deadline the command ${state}`, { outcome })
}
