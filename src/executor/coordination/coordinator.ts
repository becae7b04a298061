/** Validates lock and queue operations, and passes them to their instances. See docs/internals/coordination.md. */
import { LIMITS } from '../../base/index.ts'
import {
  defaultsFit,
  isQuery,
  isWaiting,
  type Operation,
  type OperationName,
  type QueryName,
  QueueLayout,
} from '../../protocol/coordination/index.ts'
import { type ErrorValue, type ExecuteRequest, errorValue, invalidField, type Outcome } from '../../protocol/index.ts'
import type { Command } from '../command.ts'
import { asFlotillaError } from '../machine-host.ts'
import { FinishedRequests } from './finished-requests.ts'
import { Instance, type InstanceContext } from './instance.ts'
import { LockResource } from './lock.ts'
import { Catalog } from './queue/catalog.ts'
import { scheduleProblem } from './queue/cron.ts'
import { runQuery } from './queue/queries.ts'
import { QueueResource } from './queue/queue.ts'

const INSTANCE_SUFFIX = new QueueLayout('').last
/** These enter a queue in the catalog. A purge or retry that finds nothing must not make a queue of ordinary data. */
const USES: readonly OperationName[] = ['queues/push', 'queues/take', 'queues/pause', 'queues/schedule']

export class Coordinator {
  readonly catalog: Catalog
  readonly #context: InstanceContext
  readonly #instances = new Map<string, Instance>()

  constructor(context: Omit<InstanceContext, 'finished'>) {
    this.catalog = new Catalog(context)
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
    const operation = toOperation(name, request, clock.wallMs())
    if (typeof operation === 'string') {
      command.fail(errorValue('INVALID_ARGUMENT', operation))
      return
    }
    if (USES.includes(name)) this.catalog.noteUse(request.key, () => layoutOf(request))
    if (!isQuery(name)) this.#instanceOf(request).submit(command, operation)
    else
      runQuery(this.#context, this.catalog, layoutOf(request), operation as Operation<QueryName>, command)
        .then(
          (result) => command.complete({ kind: 'result', json: JSON.stringify(result) }),
          (error: unknown) => command.fail(asFlotillaError(error)),
        )
        .catch(onFatal)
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
    const resource = isLock ? new LockResource(request.key) : this.#queueOf(layoutOf(request))
    const instance = new Instance(context, request.key, resource)
    this.#instances.set(id, instance)
    return instance
  }

  #queueOf(keys: QueueLayout): QueueResource {
    const { clock, random, logger } = this.#context
    return new QueueResource(keys, { clock, random, logger, enter: () => this.catalog.enter(keys) })
  }
}

function layoutOf({ key }: ExecuteRequest): QueueLayout {
  return new QueueLayout(key.slice(0, -INSTANCE_SUFFIX.length))
}

/** Returns the operation or an error message. */
function toOperation(name: OperationName, { key, command, once }: ExecuteRequest, wallMs: number): Operation | string {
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
  if (once !== undefined && (isWaiting(name) || isQuery(name))) return `${name} must not have an idempotency key`
  if (typeof fields.value === 'string' && Buffer.byteLength(fields.value, 'base64') > LIMITS.valueBytesMax)
    return `value must have at most ${LIMITS.valueBytesMax} bytes`
  if (typeof fields.defaults === 'string' && !defaultsFit(fields.defaults))
    return `defaults must have at most ${LIMITS.jobDefaultsBytesMax} bytes as JSON, counting six for a slash`
  fields.name = name
  const operation = fields as unknown as Operation
  return (
    invalidField(name, fields) ??
    (operation.name === 'queues/schedule' ? scheduleProblem(operation, wallMs) : undefined) ??
    operation
  )
}
