/** Validates lock and queue operations, and passes them to their instances. See docs/internals/coordination.md. */
import { LIMITS } from '../../base/index.ts'
import { isWaiting, type Operation, type OperationName, QueueLayout } from '../../protocol/coordination/index.ts'
import { type ErrorValue, type ExecuteRequest, errorValue, invalidField, type Outcome } from '../../protocol/index.ts'
import type { Command } from '../command.ts'
import { asFlotillaError } from '../machine-host.ts'
import { FinishedRequests } from './finished-requests.ts'
import { Instance, type InstanceContext } from './instance.ts'
import { LockResource } from './lock.ts'
import { countJobs } from './queue/counts.ts'
import { QueueResource } from './queue/queue.ts'

const INSTANCE_SUFFIX = new QueueLayout('').last

export class Coordinator {
  readonly #context: InstanceContext
  readonly #instances = new Map<string, Instance>()

  constructor(context: Omit<InstanceContext, 'finished'>) {
    this.#context = { ...context, finished: new FinishedRequests() }
  }

  get isEmpty(): boolean {
    return this.#instances.size === 0
  }

  get isRunning(): boolean {
    return [...this.#instances.values()].some(({ isRunning }) => isRunning)
  }

  submit(name: OperationName, command: Command): void {
    const { clock, onFatal } = this.#context
    const { request } = command
    const operation = toOperation(name, request)
    const respond = (result: object): void => command.complete({ kind: 'result', json: JSON.stringify(result) })
    if (typeof operation === 'string') command.fail(errorValue('INVALID_ARGUMENT', operation))
    else if (name === 'queues/time') respond({ time: Math.floor(clock.wallMs()) })
    else if (name === 'queues/counts')
      countJobs(this.#context, layoutOf(request), command.deadlineMs)
        .then(respond, (error: unknown) => command.fail(asFlotillaError(error)))
        .catch(onFatal)
    else this.#instanceOf(request).submit(command, operation)
  }

  sweep(nowMs: number, errorOf: (outcome: Outcome) => ErrorValue): void {
    for (const [id, instance] of this.#instances) {
      if (instance.sweep(nowMs, errorOf)) continue
      instance.close(errorOf)
      this.#instances.delete(id)
    }
  }

  dismissWaiters(): void {
    for (const instance of this.#instances.values()) instance.dismissWaiters()
  }

  close(errorOf: (outcome: Outcome) => ErrorValue): void {
    for (const instance of this.#instances.values()) instance.close(errorOf)
  }

  #instanceOf(request: ExecuteRequest): Instance {
    const context = this.#context
    const isLock = request.machine.startsWith('locks/')
    const id = (isLock ? 'lock ' : 'queue ') + request.key
    const known = this.#instances.get(id)
    if (known !== undefined) return known
    const resource = isLock ? new LockResource(request.key) : new QueueResource(layoutOf(request), context)
    const instance = new Instance(context, request.key, resource)
    this.#instances.set(id, instance)
    return instance
  }
}

function layoutOf({ key }: ExecuteRequest): QueueLayout {
  return new QueueLayout(key.slice(0, -INSTANCE_SUFFIX.length))
}

/** Returns the operation or an error message. */
function toOperation(name: OperationName, { key, command, once }: ExecuteRequest): Operation | string {
  let fields: Record<string, unknown>
  try {
    fields = Object(JSON.parse(command))
  } catch {
    return 'the arguments must be JSON'
  }
  if (name.startsWith('queues/') && key.length > LIMITS.queueNameBytesMax + INSTANCE_SUFFIX.length)
    return `the name of a queue must have at most ${LIMITS.queueNameBytesMax} bytes`
  if (isWaiting(name) && (fields.request === undefined || fields.grant === undefined))
    return 'a poll must have a request and a grant'
  if (once !== undefined && (isWaiting(name) || name === 'queues/dead-letters'))
    return `${name} must not have an idempotency key`
  if (typeof fields.value === 'string' && Buffer.byteLength(fields.value, 'base64') > LIMITS.valueBytesMax)
    return `value must have at most ${LIMITS.valueBytesMax} bytes`
  fields.name = name
  return invalidField(name, fields) ?? (fields as unknown as Operation)
}
